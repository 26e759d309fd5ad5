package receiver

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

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
			[]string{"nothing at 800ms", "bytes at 1.6s", "nothing at 2.4s", "nothing at 3.2s",
				"nothing at 4s", "silence at 4.6s"}},
		{"a node that is busy itself hears neither",
			[]step{{busy: true}, {wait: time.Second, bytes: 1},
				{wait: 2500 * time.Millisecond, frame: true}, {wait: time.Second}},
			[]string{"nothing at 800ms", "nothing at 1.6s", "nothing at 2.4s", "nothing at 3.2s",
				"nothing at 4.3s"}},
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
