package consensus_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/synctest"
	"github.com/hessonite/kv/internal/testing/testsize"
)

// Three voters are upgraded one after the other. The feature level rises only when each of them,
// and each node, has said that it knows it. Then no old voter is let in.
func TestLevelRisesWhenAllVotersKnowIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := map[string]bool{"v1": true, "v2": true, "v3": true}
		g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
			if old[o.ID] {
				consensus.FirstRelease(o)
			}
		})
		g.all()
		ctx := within(t, time.Hour)
		n := announce("a")
		raise := func() error {
			// an old leader refuses it
			_ = g.members["v1"].Know(ctx, n.Node.ID, n.Node.Incarnation, 1)
			_, err := g.members["v1"].Propose(ctx, cluster.SetLevel{Level: 1})
			return err
		}
		decide(t, g.members["v1"], n)
		for _, id := range []string{"v1", "v2", "v3"} {
			if err := raise(); !errors.Is(err, cluster.ErrFeatureLevel) {
				t.Errorf("before %s is upgraded: %v", id, err)
			}
			g.shut(id)
			delete(old, id)
			g.open(id)
			decide(t, g.members["v1"], n)
			settle()
		}
		must(t, raise())
		if l := consensus.Decided(g.members["v1"]).Level; l != 1 {
			t.Errorf("level %d", l)
		}

		// One of the first release that comes back would skip what it cannot read: it is not let
		// in.
		for _, c := range g.members {
			for consensus.Decided(c).Level == 0 {
				time.Sleep(100 * time.Millisecond)
			}
		}
		g.shut("v3")
		old["v3"] = true
		v3 := g.open("v3")
		decide(t, g.members["v1"], announce("b"))
		settle()
		if n := len(consensus.Decided(v3).Nodes); n > 1 || consensus.Leads(v3) {
			t.Errorf("the old voter is served: it knows %d nodes", n)
		}
		g.shut("v3")
		delete(old, "v3")
		v3 = g.open("v3")
		settle()
		if n := len(consensus.Decided(v3).Nodes); n != 2 {
			t.Errorf("the new program on its directory knows %d nodes", n)
		}
	})
}

// A new cluster raises its level by itself, as soon as the last of its first voters is there,
// however late that is, and whoever leads by then.
func TestNewClusterRaisesItsLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		g.open("v1")
		g.open("v2")
		a := announce("a")
		decide(t, g.members["v1"], a)
		know := func() {
			_ = g.members["v1"].Know(within(t, time.Minute), a.Node.ID, a.Node.Incarnation,
				cluster.MaxLevel)
		}
		know()
		settle()
		settle()
		if l := g.members["v1"].View().Level; l != 0 {
			t.Fatalf("level %d, and v3 has never been there", l)
		}
		for _, id := range []string{"v1", "v2"} {
			g.shut(id)
		}
		for _, id := range []string{"v1", "v2", "v3"} {
			g.open(id)
		}
		for range testsize.Pick(10, 10, 60) {
			know()
			time.Sleep(time.Second)
		}
		for id, c := range g.members {
			if l := consensus.Decided(c).Level; l != cluster.MaxLevel {
				t.Errorf("%s is at level %d", id, l)
			}
		}
	})
}

// The previous release may bootstrap a cluster, alone or with this one. Its upgrade leaves the
// level to the operator, who may want to go back.
func TestUpgradeLeavesTheLevel(t *testing.T) {
	for _, old := range [][]string{{"v1", "v2", "v3"}, {"v1"}, {"v2"}, {"v3"}} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
				if slices.Contains(old, o.ID) {
					consensus.KnowsLevel(o, cluster.GrowthLevel)
				}
			})
			g.all()
			check := func(when string) {
				g.leaderOf(t)
				settle()
				if l := consensus.Decided(g.members["v1"]).Level; l != cluster.GrowthLevel {
					t.Fatalf("level %d %s the upgrade of %v", l, when, old)
				}
			}
			check("before")
			g.opts = nil
			for _, id := range old {
				g.shut(id)
				g.open(id)
			}
			check("after")
		})
	}
}
