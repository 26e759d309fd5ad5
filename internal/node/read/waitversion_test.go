//go:build heavy

package read_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/testing/testnode"
)

// Who waits for a version on a replica does not wait for one that has closed, or follows nobody any
// more.
func TestWaitForVersionEnds(t *testing.T) {
	for what, end := range map[string]func(*testnode.Node) error{
		"closed":   func(n *testnode.Node) error { return n.Close() },
		"detached": func(n *testnode.Node) error { return n.Operator.Detach(context.Background()) },
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := testnode.OpenPair(t)
				g.Follow()
				group, _ := g.Coordinator.View().GroupOf("n1")
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				done := make(chan error, 1)
				go func() {
					_, err := g.Replica.Reads.Get(ctx, []byte("k"), nil,
						request.ReadOptions{AtLeast: cluster.NewVersion(group.ID, group.Epoch,
							1000)})
					done <- err
				}()
				synctest.Wait()
				if err := end(g.Replica); err != nil {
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
		g := testnode.OpenPair(t)
		g.Follow()
		o := request.ReadOptions{Stale: time.Second}
		// Its link tells by which view the primary serves.
		_, err := g.Replica.Reads.Get(t.Context(), []byte("k"), nil, o)
		if err != kverr.ErrNotFound {
			t.Fatal(err)
		}
		synctest.Wait() // the replica may not have that view yet
		var e codec.Encoder
		o.Hops = 1
		request.PutReadOptions(&e, o)
		d := codec.Decoder{B: e.B}
		if !read.Replicates(g.Replica.Reads, 0, request.ReadOptions{Stale: time.Second}) ||
			read.Replicates(g.Replica.Reads, 0, request.ReadReadOptions(&d)) {
			t.Error("a replica must answer its own clients only")
		}
	})
}
