//go:build heavy

package consensus_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/cluster/consensus/internal/wire"
	"github.com/hessonite/kv/transport"
)

func readmit(o *consensus.Options) { o.Readmit, o.Timing = true, consensus.ForLAN() }

// readmitting returns voters with Options.Readmit that have decided one command.
func readmitting(t *testing.T, voters int) *group {
	g := newGroup(t, voters, t.TempDir(), readmit)
	g.all()
	g.allVote(10 * time.Second)
	decide(t, g.members["v1"], announce("a"))
	time.Sleep(time.Second)
	return g
}

// until waits for a condition, in virtual time.
func (g *group) until(d time.Duration, what string, ok func() bool) {
	g.t.Helper()
	for end := time.Now().Add(d); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			for id, c := range g.members {
				g.t.Logf("%s: votes %v, %v; %v", id, c.Status().Votes, c.Status(), c.Explain())
			}
			g.t.Fatalf("not within %v: %s", d, what)
		}
	}
}

// allVote waits until all that run know of each other's votes, and of the highest feature level.
func (g *group) allVote(d time.Duration) {
	g.t.Helper()
	g.until(d, "all vote", g.voting)
}

func (g *group) voting() bool {
	for _, a := range g.members {
		for _, b := range g.members {
			if !consensus.HasVote(a, b) || consensus.Decided(a).Level != cluster.MaxLevel {
				return false
			}
		}
	}
	return true
}

// kill ends voters without a word to the others.
func (g *group) kill(ids ...string) {
	for _, id := range ids {
		g.network.Kill(cluster.NodeID(id))
	}
	for _, id := range ids {
		g.shut(id)
		_ = g.ends[id].Close()
		delete(g.ends, id)
	}
}

// empty restarts voters with empty directories.
func (g *group) empty(ids ...string) {
	g.kill(ids...)
	for _, id := range ids {
		g.lose(id)
		g.open(id)
	}
}

func (g *group) moveDisk(from, to string) {
	must(g.t, os.Rename(filepath.Join(g.dir, from), filepath.Join(g.dir, to)))
}

func (g *group) nobodyLeads() {
	g.t.Helper()
	for range 50 {
		time.Sleep(100 * time.Millisecond)
		for id, c := range g.members {
			if consensus.Leads(c) {
				g.t.Fatalf("%s leads: %v", id, c.Status())
			}
		}
	}
}

func (g *group) says(id string, want error) {
	g.t.Helper()
	g.until(15*time.Second, fmt.Sprint(id, " says: ", want), func() bool {
		s := g.members[id].Status()
		return errors.Is(s.Err, want) && !s.Votes
	})
}

// Each disk is lost in turn, one of them twice. Of five, two are lost at once.
func TestEmptiedVotersAreReadmitted(t *testing.T) {
	for voters, rounds := range map[int][][]string{
		3: {{"v1"}, {"v1"}, {"v2"}, {"v3"}},
		5: {{"v1", "v2"}, {"v3", "v4"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			g := readmitting(t, voters)
			for _, ids := range rounds {
				g.empty(ids...)
				g.allVote(10 * time.Second)
			}
			list, err := g.members["v1"].Voters(within(t, time.Minute))
			if err != nil || len(list) != voters {
				t.Errorf("the voters are %v, %v", list, err)
			}
			g.kill("v1", "v2", "v3")
			g.open("v1")
			decide(t, g.open("v2"), announce("b"))
			same(t, 2, g.members["v1"], g.members["v2"])
		})
	}
}

// The old disk makes no majority with a voter that lists the new one, and learns what has happened.
func TestOldDiskDoesNotVoteAsTheNewOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		g.kill("v1")
		g.moveDisk("v1", "old")
		g.open("v1")
		g.allVote(10 * time.Second)
		g.kill("v3")
		decide(t, g.members["v1"], announce("b"))
		g.kill("v1", "v2")
		g.lose("v1")
		g.moveDisk("old", "v1")
		g.open("v1")
		g.open("v3")
		g.nobodyLeads()
		same(t, 2, g.open("v2"), g.members["v3"])
		g.says("v1", consensus.ErrRemoved)
	})
}

// Two of five voters lag behind, and one of them still lists the old disk. They elect the new disk,
// which alone has all entries.
func TestLaggingVotersElectTheNewDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 5)
		g.kill("v5")
		g.empty("v1")
		g.allVote(15 * time.Second)
		g.kill("v4")
		decide(t, g.members["v1"], announce("b"))
		g.kill("v1", "v2", "v3")
		same(t, 2, g.open("v1"), g.open("v4"), g.open("v5"))
	})
}

// A voter that an operator has removed stays out until the operator adds it, whatever its server
// ID.
func TestRemovedVoterIsNotReadmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		g.empty("v1")
		g.allVote(10 * time.Second)
		for _, p := range g.peers[:2] {
			must(t, g.members["v3"].RemoveVoter(within(t, time.Minute), p.ID))
			g.kill(p.ID)
			g.open(p.ID)
			g.says(p.ID, consensus.ErrRemoved)
			time.Sleep(6 * time.Second)
			g.says(p.ID, consensus.ErrRemoved)
			must(t, g.members["v3"].AddVoter(within(t, time.Minute), p))
			g.allVote(10 * time.Second)
		}
	})
}

// The new disk fails at each of its first writes, and its voter is restarted.
func TestEachWriteOfANewDiskFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		for n := range 10 {
			g.kill("v1")
			g.lose("v1")
			var reached atomic.Bool
			g.opts = func(o *consensus.Options) {
				readmit(o)
				consensus.FailAt(o, n, func() { reached.Store(true) })
			}
			if _, err := g.tryOpen("v1"); err == nil {
				g.until(10*time.Second, "a write fails", func() bool {
					return reached.Load() || g.voting()
				})
				g.kill("v1")
			}
			g.opts = readmit
			g.open("v1")
			g.allVote(10 * time.Second)
		}
	})
}

// Two of three raise the level, even if the third host hangs. It comes in only with a program that
// knows that level.
func TestTwoFoundersRaiseTheLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), readmit)
		g.network.Isolate("v3")
		g.open("v1")
		g.open("v2")
		g.allVote(6 * time.Second)
		g.network.Heal()
		g.opts = func(o *consensus.Options) {
			o.Timing = consensus.ForLAN()
			consensus.KnowsLevel(o, cluster.MaxLevel-1)
		}
		v3 := g.open("v3")
		time.Sleep(3 * time.Second)
		if s := v3.Status(); s.Last > 0 {
			t.Fatalf("an older program is let in: %v", s)
		}
		g.shut("v3")
		g.opts = readmit
		g.open("v3")
		g.allVote(3 * time.Second)
	})
}

// An empty voter may yet end up in another cluster, whose views a view of this one would hide.
func TestEmptyVoterTakesNoViewBeforeItBelongs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := readmitting(t, 3)
		g.kill("v1")
		g.lose("v1")
		time.Sleep(5 * time.Second)
		g.network.Intercept(func(from, _ cluster.NodeID, p transport.Protocol,
			f *transport.Frame) transport.Verdict {
			if from == "v1" && (p != wire.Protocol || wire.Kind(f.Head[0]) != wire.AskPropose) {
				return transport.Lose
			}
			return transport.Pass
		})
		c := g.open("v1")
		if _, err := c.Propose(within(t, 5*time.Second), announce("b")); err == nil ||
			c.View().Version != 0 {
			t.Errorf("it has view %d: %v", c.View().Version, err)
		}
		g.network.Intercept(nil)
		g.allVote(time.Minute)
	})
}
