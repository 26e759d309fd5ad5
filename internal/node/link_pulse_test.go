package node

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/synctest"
	"github.com/hessonite/kv/transport"
)

// counted is a stream of which only the bytes that have arrived are known.
type counted struct {
	transport.Stream
	bytes atomic.Int64
}

func (c *counted) Arrived() int64 { return c.bytes.Load() }

func TestPulse(t *testing.T) {
	const every, limit = 800 * time.Millisecond, 3 * time.Second
	type step struct {
		wait  time.Duration
		bytes int64 // then so many come
		frame bool  // and a frame is complete
		busy  bool  // and the node is busy itself until the next one is
	}
	idle := slices.Repeat([]step{{wait: 750 * time.Millisecond, bytes: 80, frame: true}}, 5000)
	for _, c := range []struct {
		name  string
		steps []step
		want  []string // what was seen, and when
	}{
		{"an idle link costs nothing", idle, nil},
		{"silence is noticed in time", []step{{wait: time.Minute}},
			[]string{"nothing at 800ms", "nothing at 1.6s", "nothing at 2.4s", "silence at 3s"}},
		{"bytes put it off", []step{{wait: time.Second, bytes: 1}, {wait: time.Minute}},
			[]string{"nothing at 800ms", "bytes at 1.6s", "nothing at 2.4s", "nothing at 3.2s", "nothing at 4s", "silence at 4.6s"}},
		{"a node that is busy itself hears neither",
			[]step{{busy: true}, {wait: time.Second, bytes: 1}, {wait: 2500 * time.Millisecond, frame: true}, {wait: time.Second}},
			[]string{"nothing at 800ms", "nothing at 1.6s", "nothing at 2.4s", "nothing at 3.2s", "nothing at 4.3s"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, began := new(counted), time.Now()
				var mu sync.Mutex
				var got []string
				p := newPulse(s, every, func() time.Duration {
					return limit
				}, func(bytes int64, silent bool) {
					what := "nothing"
					if bytes > 0 {
						what = "bytes"
					} else if silent {
						what = "silence"
					}
					mu.Lock()
					defer mu.Unlock()
					got = append(got, fmt.Sprintf("%s at %v", what, time.Since(began)))
				})
				for _, x := range c.steps {
					time.Sleep(x.wait)
					s.bytes.Add(x.bytes)
					if x.frame {
						p.frame()
					}
					if x.busy {
						p.busy.Store(true)
					}
				}
				p.stop()
				time.Sleep(time.Minute)
				mu.Lock()
				defer mu.Unlock()
				if !slices.Equal(got, c.want) {
					t.Errorf("saw %q, want %q", got, c.want)
				}
			})
		})
	}
}

// TestRepeatedAcks: a replica of the first release says now and then again where it is, because
// readers ask it for probes. Below feature level 1 that may not keep it in the set; from there on
// it is said only when part of a record has come.
func TestRepeatedAcks(t *testing.T) {
	for _, c := range []struct {
		name  string
		level uint32
		probe uint64
		large bool
		stays bool
	}{
		{"level 0", 0, 0, false, false},
		{"level 0, a large record is under way", 0, 0, true, true},
		{"level 1", 1, 0, false, true},
		{"level 1, a probe", 1, 7, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := transport.NewNetwork()
				g := openPair(t, network.Node("n1"), network.Node("n2"), cluster.WithView(cluster.View{Version: 1, Level: c.level}))
				g.follow()
				g.put([]byte("v"))
				time.Sleep(time.Second)
				s := g.primary.sessions.list()[0]
				m := wire.Ack{Stamp: wire.Stamp{Group: s.stamp.Group, Epoch: s.stamp.Epoch, From: s.stamp.To, To: s.stamp.From, Attempt: s.stamp.Attempt},
					LSN: 1, InStep: true, Probe: c.probe}
				network.Partition("n1", "n2")
				if c.large {
					s.large.Store(2)
				}
				written := make(chan struct{})
				go func() {
					defer close(written)
					g.put([]byte("w"))
				}()
				for range 20 {
					time.Sleep(time.Second)
					s.heardAck(m)
				}
				select {
				case <-written:
					if c.stays {
						t.Error("the member was taken out of the set")
					}
				default:
					if !c.stays {
						t.Error("the member stays in the set")
					}
				}
				network.Heal()
				<-written
			})
		})
	}
}
