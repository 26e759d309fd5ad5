//go:build heavy

package kvbalance_test

import (
	"testing"
	"time"

	. "github.com/hessonite/kv/internal/kvbalance"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// A step that waits for a key index is no failure, and does not hold up the round.
func TestStepsWaitForTheKeyIndex(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		index, held := tc.Indexes(2)
		index[0].Finish()
		index[1].Build(1)
		c := kvtest.NewGroup(t, 2, held)
		primary := c.Node(0)
		s, v := primary.Status(), primary.View()
		g := v.Groups[s.Group]
		g.Move.To = []cluster.NodeID{"n2"}
		v.Groups = map[cluster.GroupID]cluster.Group{g.ID: g}
		steps := []Step{
			{Kind: Split, Host: "n1", Group: g.ID},
			{Kind: HandOver, Host: "n1", Group: g.ID, Node: "n2"},
		}

		began := time.Now()
		taken, rest, errs := TakeOne(t.Context(), primary, v, steps)
		if taken || len(errs) > 0 || time.Since(began) > 0 || rest != IndexPause {
			t.Fatalf("after %v: errors %v, next round in %v", time.Since(began), errs, rest)
		}
		index[1].Finish()
		c.WaitStatus(0, "told of the index",
			func(s kv.Status) bool { return !s.Replicas[0].IndexAwaited })
		if taken, _, errs = TakeOne(t.Context(), primary, v, steps[1:]); !taken || c.Primary() != 1 {
			t.Fatalf("no hand-over: %v", errs)
		}
	})
}
