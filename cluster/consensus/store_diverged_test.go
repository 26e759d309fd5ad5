//go:build heavy

package consensus_test

import (
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

// Each first voter writes the first entry itself, so it differs if their Peers do. One first voter
// has no other entry, because it gets a snapshot next.
func TestFirstEntriesMayDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
			shortLog(o)
			if o.ID == "v3" {
				o.Peers = slices.Clone(o.Peers)
				slices.Reverse(o.Peers)
			}
		})
		g.all()
		g.until(time.Second, "v3 bootstraps",
			func() bool { return g.members["v3"].Status().Last == 1 })
		g.kill("v3")
		g.leaderOf(t)
		g.kill("v1", "v2") // the leader would hold a request with the second entry
		g.open("v1")
		g.open("v2")
		leader := g.members[g.leaderOf(t)]
		for _, name := range []string{"a", "b", "c"} {
			decide(t, leader, announce(name))
		}
		time.Sleep(3 * time.Second)
		must(t, consensus.TakeSnapshot(leader))
		same(t, 3, g.open("v3"))
		time.Sleep(5 * time.Second)
		if g.hasDiverged() {
			t.Error("a sound voter has stopped")
		}
	})
}

// A deposed leader has installed its successor's snapshot, and still has undecided entries behind
// it. They are of an earlier term, so a snapshot of them would not count as the newest.
func TestRecoverAfterASnapshotOverUndecidedEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, old := withLongUndecidedLog(t)
		g.leaderOf(t)
		back := g.open(old)
		for i := 0; i < 20000 && back.Status().Applied < 20; i++ {
			time.Sleep(time.Millisecond) // the next entries take longer
		}
		installed := back.Status().Applied
		g.network.Isolate(cluster.NodeID(old))
		g.kill(g.besides(old)...)
		g.shut(old)
		if s, err := consensus.Inspect(filepath.Join(g.dir, old)); err != nil ||
			s.Last != installed {
			t.Errorf("the state ends at %d, want %d: %v", s.Last, installed, err)
		}
		time.Sleep(time.Second) // a snapshot's name has the time
		g.recover(old)
		back = g.open(old)
		decide(t, back, announce("y"))
		same(t, 21, back)
	})
}
