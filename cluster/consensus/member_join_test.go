//go:build heavy

package consensus_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// lag is three voters of which v3 lacks what the two others have decided, and all are closed.
func lag(t *testing.T) *group {
	g := newGroup(t, 3, t.TempDir(), nil)
	g.all()
	decide(t, g.members["v1"], announce("a"))
	same(t, 1, g.members["v1"], g.members["v2"], g.members["v3"])
	time.Sleep(time.Second) // they meet
	g.shut("v3")
	decide(t, g.members["v1"], announce("b"))
	g.shut("v1")
	g.shut("v2")
	return g
}

func (g *group) shut(id string) {
	g.t.Helper()
	must(g.t, g.members[id].Close())
	delete(g.members, id)
}

// lose empties a voter's directory.
func (g *group) lose(id string) { must(g.t, os.RemoveAll(filepath.Join(g.dir, id))) }

// A voter whose directory was emptied makes no majority with one that lags behind: what the others
// had decided would be gone. It is refused under its ID, says so, and its node sees the view all
// the same.
func TestEmptiedVoterDoesNotVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lag(t)
		g.lose("v1")
		v1, v3 := g.open("v1"), g.open("v3")
		settle()
		if consensus.Leads(v1) || consensus.Leads(v3) {
			t.Fatalf("a voter without state and one that lacks an entry decide: %v",
				consensus.Decided(v3))
		}
		if err := v1.Status().Err; !errors.Is(err, consensus.ErrStateLost) {
			t.Errorf("the emptied voter says %v", err)
		}
		v2 := g.open("v2")
		decide(t, v2, announce("c"))
		same(t, 3, v1, v2, v3)
		ctx := within(t, time.Hour)
		must(t, v2.RemoveVoter(ctx, "v1"))
		if err := v2.AddVoter(ctx, g.peers[0]); !errors.Is(err, consensus.ErrStateLost) {
			t.Errorf("the same ID again: %v", err)
		}
	})
}

// A new host, which its own list has as one of the first voters, is none of those that the emptied
// voter bootstraps a cluster with.
func TestEmptiedVoterFoundsNothingWithANewHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lag(t)
		g.lose("v1")
		four := consensus.Peer{ID: "v4", Addr: g.network.Node("v4").Addr()}
		g.opts = func(o *consensus.Options) { o.Seeds = []string{four.Addr} }
		g.ends["v4"] = g.network.Node("v4")
		first := g.peers
		g.peers = append(slices.Clone(first), four)
		g.open("v4")
		g.peers = first
		v1 := g.open("v1")
		settle()
		v3 := g.open("v3")
		settle()
		if consensus.Leads(v1) || consensus.Leads(v3) {
			t.Errorf("a voter without state and one that lacks an entry decide: %v", v3.View())
		}
	})
}

// Nobody remembers that the voter has voted, since the one that does is down. It gets no vote
// before a majority of the others is there.
func TestEmptiedVoterWaitsForAMajorityOfTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := lag(t)
		must(t, consensus.Unmet(filepath.Join(g.dir, "v3")))
		must(t, consensus.Unmet(filepath.Join(g.dir, "v2")))
		g.lose("v1")
		v1, v3 := g.open("v1"), g.open("v3")
		settle()
		if consensus.Leads(v1) || consensus.Leads(v3) {
			t.Fatal("a voter without state and one that lacks an entry decide")
		}
		v2 := g.open("v2")
		decide(t, v2, announce("c"))
		same(t, 3, v1, v2, v3)
	})
}

// The third of three voters starts long after the others, for the first time. Its vote counts.
func TestFirstStartComesLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		g.open("v1")
		g.open("v2")
		decide(t, g.members["v1"], announce("a"))
		time.Sleep(testkit.BySize(10*time.Second, 10*time.Second, 5*time.Minute))
		v3 := g.open("v3")
		settle()
		if err := v3.Status().Err; err != nil {
			t.Error(err)
		}
		g.shut("v1")
		decide(t, v3, announce("b"))
		same(t, 2, g.members["v2"], v3)
	})
}

// A first voter that is alone and lists two others bootstraps nothing until one of them is there,
// and knows of no cluster either.
func TestFounderAsksFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		v1 := g.open("v1")
		settle()
		if s := v1.Status(); s.Last > 0 || s.Generation != (cluster.ID{}) {
			t.Errorf("alone it has bootstrapped: %v", s)
		}
		g.open("v2")
		decide(t, v1, announce("a"))
	})
}
