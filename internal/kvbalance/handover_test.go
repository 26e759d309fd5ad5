//go:build heavy

package kvbalance_test

import (
	"errors"
	"testing"
	"time"

	. "github.com/hessonite/kv/internal/kvbalance"

	"github.com/hessonite/kv"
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
		back := Step{Kind: HandOver, Group: primary.Status().Group, Node: "n1"}
		if err := Take(ctx, primary, back); !errors.Is(err, kv.ErrRecovering) {
			t.Fatalf("while n3 has no link: %v", err)
		}
		time.Sleep(LinkTimeout)
		tc.Must(t, Take(ctx, primary, back))
	})
}
