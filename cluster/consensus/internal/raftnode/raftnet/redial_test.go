package raftnet

import (
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/transport"
)

// A connection that was kept while the peer was restarted takes the next request all the same. One
// that breaks in the middle of a request does not: Raft has to know.
func TestKeptConnectionAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		open := func(id cluster.NodeID) (*Layer, func()) {
			end := network.Node(id)
			l := New(end, serverid.ID(id).At(end.Addr()), Env{
				Generation: func() cluster.ID { return cluster.ID{} },
			})
			l.Admit()
			return l, func() {
				_ = l.Close()
				l.remove()
				_ = end.Close()
			}
		}
		a, closeA := open("a")
		b, closeB := open("b")
		var wg sync.WaitGroup
		wg.Go(func() { // it answers each byte with the same
			for {
				c, err := b.Accept()
				if err != nil {
					return
				}
				wg.Go(func() {
					_, _ = io.Copy(c, c)
					_ = c.Close()
				})
			}
		})
		c, err := a.Dial(raft.ServerAddress(b.self), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		ask := func() error {
			_ = c.SetDeadline(time.Now().Add(time.Second))
			if _, err := c.Write([]byte{7}); err != nil {
				return err
			}
			_, err := io.ReadFull(c, make([]byte, 1))
			return err
		}
		for i := range 3 {
			if err := ask(); err != nil {
				t.Errorf("request %d: %v", i, err)
			}
			network.Cut("a", "b")
			synctest.Wait()
		}
		if _, err := c.Write([]byte{7}); err != nil {
			t.Error(err)
		}
		network.Cut("a", "b")
		synctest.Wait()
		if _, err := c.Write([]byte{7}); err == nil {
			t.Error("the second half of a request went over another connection than the first")
		}
		_ = c.Close()
		closeB()
		closeA()
		wg.Wait()
	})
}
