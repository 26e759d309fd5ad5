package serve

import (
	"context"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/testing/synctest"
	"github.com/hessonite/kv/transport"
)

// Who waits for a version on a replica does not wait for one that has closed, or follows nobody any
// more.
func TestWaitForVersionEnds(t *testing.T) {
	for what, end := range map[string]func(*testNode) error{
		"closed":   func(n *testNode) error { return n.Close() },
		"detached": func(n *testNode) error { return n.Detach(context.Background()) },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := transport.NewNetwork()
				g := openPair(t, network.Node("n1"), network.Node("n2"))
				g.follow()
				group, _ := g.coordinator.View().GroupOf("n1")
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				done := make(chan error, 1)
				go func() {
					_, err := g.replica.Get(ctx, []byte("k"), nil,
						request.ReadOptions{AtLeast: cluster.NewVersion(group.ID, group.Epoch,
							1000)})
					done <- err
				}()
				synctest.Wait()
				if err := end(g.replica); err != nil {
					t.Error(err)
				}
				if err := <-done; err == nil || ctx.Err() != nil {
					t.Errorf("after an hour: %v", err)
				}
			})
		})
	}
}

// A stale read that another node has passed on does not say how old the answer may be. So a node
// that was the primary a moment ago, and follows now, does not answer it with its own copy.
func TestForwardedStaleReadIsForPrimaries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		g := openPair(t, network.Node("n1"), network.Node("n2"))
		g.follow()
		o := request.ReadOptions{Stale: time.Second}
		// Its link tells by which view the primary serves.
		if _, err := g.replica.Get(t.Context(), []byte("k"), nil, o); err != kverr.ErrNotFound {
			t.Fatal(err)
		}
		synctest.Wait() // the replica may not have that view yet
		var e codec.Encoder
		o.Hops = 1
		request.PutReadOptions(&e, o)
		d := codec.Decoder{B: e.B}
		if !g.replica.replicates(0, request.ReadOptions{Stale: time.Second}) ||
			g.replica.replicates(0, request.ReadReadOptions(&d)) {
			t.Error("a replica must answer its own clients only")
		}
	})
}
