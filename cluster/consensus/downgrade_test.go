package consensus_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/synctest"
	"github.com/hessonite/kv/internal/testing/testsize"
)

// A voter that was upgraded goes back to the old release. What it said before does not count any
// more.
func TestLevelAfterAVoterWentBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := map[string]bool{"v1": true, "v2": true, "v3": true}
		g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
			if old[o.ID] {
				consensus.FirstRelease(o)
			}
		})
		g.all()
		n := announce("a")
		decide(t, g.members["v1"], n)
		for id := range old {
			g.shut(id)
			delete(old, id)
			g.open(id)
			decide(t, g.members["v1"], n)
		}
		settle()
		back := "v1"
		if g.leaderOf(t) == back {
			back = "v2"
		}
		g.shut(back)
		old[back] = true
		g.open(back)
		settle()
		l := g.members[g.leaderOf(t)]
		ctx := within(t, time.Minute)
		must(t, l.Know(ctx, n.Node.ID, n.Node.Incarnation, 1))
		if _, err := l.Propose(ctx, cluster.SetLevel{Level: 1}); !errors.Is(err,
			cluster.ErrFeatureLevel) {
			t.Errorf("a voter of the first release is there: %v", err)
		}
	})
}

// A cluster of the first release is upgraded, and gets a new voter, which reads the log from its
// beginning. It does not take the cluster for a new one, whose level rises by itself: the way back
// is the operator's.
func TestNewVoterDoesNotRaiseTheLevelOfAnUpgradedCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, dir := true, t.TempDir()
		g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
			if o.ID == "v4" {
				o.Voter, o.Dir = true, dir
			} else if old {
				consensus.FirstRelease(o)
			}
		})
		g.all()
		n := announce("a")
		decide(t, g.members["v1"], n)
		for _, p := range g.peers {
			g.shut(p.ID)
		}
		old = false
		g.all()
		decide(t, g.members["v1"], n)
		v4 := g.open("v4")
		must(t, g.members["v1"].AddVoter(within(t, time.Minute),
			consensus.Peer{ID: "v4", Addr: g.ends["v4"].Addr()}))
		same(t, 1, v4)
		for range 100 {
			l := g.leaderOf(t)
			if l == "v4" {
				break
			}
			// nobody is asked to lead in its place: who does is chance
			g.network.Isolate(cluster.NodeID(l))
			time.Sleep(2 * time.Second)
			g.network.Heal()
			time.Sleep(time.Second)
		}
		for range testsize.Pick(10, 10, 30) {
			_ = v4.Know(within(t, time.Minute), n.Node.ID, n.Node.Incarnation, 1)
			time.Sleep(time.Second)
		}
		if l := consensus.Decided(v4).Level; l != 0 || !consensus.Leads(v4) {
			t.Errorf("level %d: %v", l, v4.Status())
		}
	})
}

// A Recover that dies before it has changed the log has changed nothing: if the lost majority comes
// back after all, the cluster stays what it is.
func TestRecoverThatDied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), nil)
		g.all()
		decide(t, g.members["v1"], announce("a"))
		same(t, 1, g.members["v1"], g.members["v2"], g.members["v3"])
		was := g.members["v1"].Status().Generation
		for _, p := range g.peers {
			g.shut(p.ID)
			must(t, consensus.Recovering(filepath.Join(g.dir, p.ID)))
		}
		g.all()
		decide(t, g.members["v1"], announce("b"))
		if now := g.members["v1"].Status().Generation; now != was {
			t.Errorf("generation %s, was %s", now, was)
		}
	})
}

// A program that cannot read all of the log recovers nothing: what it skipped would be gone.
func TestRecoverByAnOlderProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1, t.TempDir(), consensus.Later)
		g.all()
		decide(t, g.members["v1"], announce("a"))
		must(t, consensus.WriteLater(g.members["v1"], announce("b")))
		g.shut("v1")
		o := consensus.Options{ID: "v1", Dir: filepath.Join(g.dir, "v1"), Transport: g.ends["v1"],
			Peers: g.peers}
		if err := consensus.Recover(within(t, time.Minute), o); !errors.Is(err,
			consensus.ErrLaterRelease) {
			t.Errorf("recovered without an entry: %v", err)
		}
		same(t, 2, g.open("v1"))
	})
}

// A voter's log is gone, and its snapshots are still there: it has lost what it voted all the same.
func TestVoterWithoutItsLogDoesNotVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) { o.Timing.Snapshot = 4 })
		g.all()
		for i := range 10 {
			decide(t, g.members["v1"], announce(string(rune('a'+i))))
		}
		awaitSnapshots()
		g.shut("v1")
		must(t, os.Remove(filepath.Join(g.dir, "v1", "raft.db")))
		c, err := consensus.Open(within(t, time.Minute), consensus.Options{ID: "v1",
			Dir: filepath.Join(g.dir, "v1"), Transport: g.ends["v1"], Peers: g.peers,
			Timing: consensus.ForTests()})
		if err == nil {
			settle()
			t.Errorf("it takes part: %v", c.Status())
			must(t, c.Close())
		} else if !errors.Is(err, consensus.ErrStateLost) {
			t.Error(err)
		}
	})
}
