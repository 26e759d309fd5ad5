package kvbalance

import (
	"errors"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

func TestHandOverWaitsForTheLinksOfANewPrimary(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewGroup(t, 3), t.Context()
		c.Network.Partition("n3", "n2")
		tc.Must(t, c.Node(0).HandOver(ctx, "n2"))
		time.Sleep(500 * time.Millisecond)

		primary := c.Node(1)
		r := runner{nodes: map[cluster.NodeID]*kv.Node{"n2": primary}}
		back := Step{Kind: HandOver, Group: primary.Status().Group, Node: "n1"}
		if err := r.take(ctx, primary.View(), back); !errors.Is(err, kv.ErrRecovering) {
			t.Fatalf("while n3 has no link: %v", err)
		}
		time.Sleep(linkTimeout)
		tc.Must(t, r.take(ctx, primary.View(), back))
	})
}
