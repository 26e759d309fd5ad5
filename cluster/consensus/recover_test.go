//go:build heavy

package consensus_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster/consensus"
)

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
