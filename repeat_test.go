package kv_test

import (
	"errors"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
)

// The documented loop repeats a write of unknown outcome at a node that forwards it, while the
// primary dies. What the loop returns in the end is true. WriteVersion sets its variable to the
// write's own version or to zero, though the variable held another version before.
// The feature level is one at which the node does not repeat the write by itself.
func TestRepeatedWriteThroughAFailover(t *testing.T) {
	unknown := 0
	for ms := range 12 {
		bubble(t, func(t *testing.T) {
			c := newCluster(t, 3, kvtest.WithCoordinator(cluster.WithAutoFailover(true),
				cluster.WithView(cluster.View{Version: 1, Level: cluster.GrowthLevel})))
			primary(t, c, 0)
			for i := 1; i < 3; i++ {
				follow(t, c, i, 0)
				inSync(t, c, i)
			}
			n, k, ctx := c.Node(1), []byte("k"), within(t, time.Minute)
			var before, version kv.Version
			must(t, n.Set(ctx, k, []byte("6"), kv.WriteVersion(&before)))
			for _, l := range [][2]cluster.NodeID{{"n1", "n2"}, {"n1", "n3"}, {"n2", "n3"}} {
				c.Network.Delay(l[0], l[1], 2*time.Millisecond)
			}
			first, loop := make(chan error, 1), make(chan error, 1)
			go func() { loop <- setOnce(ctx, n, k, []byte("7"), before) }()
			go func() {
				version = before
				first <- n.Set(ctx, []byte("other"), []byte("7"), kv.WriteVersion(&version))
			}()
			time.Sleep(time.Duration(ms) * time.Millisecond)
			c.Kill(0)
			err := <-loop
			time.Sleep(3 * time.Second)
			v, rerr := n.Get(ctx, k, kv.Linearizable())
			must(t, rerr)
			if done := string(v) == "7"; done != (err == nil) && !errors.Is(err, kv.ErrUnconfirmed) {
				t.Errorf("killed after %d ms: the key holds %s, the loop said %v", ms, v, err)
			}
			if err := <-first; errors.Is(err, kv.ErrUnconfirmed) {
				unknown++
				if version == before {
					t.Errorf("killed after %d ms: %v, and the version is that of an earlier write", ms, err)
				}
			}
		})
	}
	if unknown == 0 {
		t.Error("no write had an unknown outcome")
	}
}
