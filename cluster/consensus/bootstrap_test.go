//go:build heavy

package consensus_test

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// A voter that bootstrapped with the others, and died before it heard what they decided, makes no
// second cluster with one that has lost its disk: the third holds it all.
func TestFounderThatDiedAtOnceFoundsNoSecondCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		must(t, consensus.Bootstrapped(g.dir, "v3", g.peers))
		g.open("v1")
		g.open("v2")
		decide(t, g.members["v1"], announce("a"))
		same(t, 1, g.members["v1"], g.members["v2"])
		g.shut("v1")
		g.shut("v2")
		g.lose("v1")
		v1, v3 := g.open("v1"), g.open("v3")
		settle()
		if consensus.Leads(v1) || consensus.Leads(v3) {
			t.Fatalf("a second cluster: %v", v3.Status())
		}
		v2 := g.open("v2")
		decide(t, v2, announce("b"))
		same(t, 2, v1, v2, v3)
	})
}

// The first voters start in any order, some of them more than once while they bootstrap. They
// become one cluster.
func TestVotersFoundInAnyOrder(t *testing.T) {
	testkit.Slow(t)
	for seed := range testkit.BySize[uint64](2, 2, 6) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 1))
			n := 3 + 2*int(seed%2)
			g := newGroup(t, n, t.TempDir(), nil)
			for range 4 * n {
				id := g.peers[r.IntN(n)].ID
				if g.members[id] != nil {
					g.shut(id)
				}
				g.open(id)
				time.Sleep(time.Duration(r.IntN(600)) * time.Millisecond)
			}
			for _, p := range g.peers {
				if g.members[p.ID] == nil {
					g.open(p.ID)
				}
			}
			decide(t, g.members["v1"], announce("a"))
			settle()
			first := g.members["v1"].Status()
			for id, c := range g.members {
				if s := c.Status(); s.Err != nil || s.Generation != first.Generation ||
					s.Committed != first.Committed || len(consensus.Decided(c).Nodes) != 1 {
					t.Errorf("seed %d: %s is %v, v1 %v", seed, id, s, first)
				}
			}
		})
	}
}
