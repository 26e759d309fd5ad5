package node

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/synctest"
	"github.com/hessonite/kv/transport"
)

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
