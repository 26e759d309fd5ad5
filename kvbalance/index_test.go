package kvbalance

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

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
		o := Options{ID: "n1", Coordinator: c.Coordinator, Logger: hclog.NewNullLogger()}
		r := runner{Options: o, failures: map[string]failure{}, rest: retryMax,
			nodes:  map[cluster.NodeID]*kv.Node{"n1": primary},
			status: map[cluster.NodeID]kv.Status{"n1": s}}
		steps := []Step{
			{Kind: Split, Host: "n1", Group: g.ID},
			{Kind: HandOver, Host: "n1", Group: g.ID, Node: "n2"},
		}

		began := time.Now()
		if r.takeOne(t.Context(), v, nil, steps) || len(r.errs) > 0 || time.Since(began) > 0 ||
			r.rest != indexPause {
			t.Fatalf("after %v: errors %v, next round in %v", time.Since(began), r.errs, r.rest)
		}
		index[1].Finish()
		r.status["n1"] = c.WaitStatus(0, "told of the index",
			func(s kv.Status) bool { return !s.Replicas[0].IndexAwaited })
		if !r.takeOne(t.Context(), v, nil, steps[1:]) || c.Primary() != 1 {
			t.Fatalf("no hand-over: %v", r.errs)
		}
	})
}
