//go:build heavy

package consensus_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

// backForASnapshot restarts v3 on a slow link, after the others have dropped what it lacks.
func backForASnapshot(t *testing.T, v3 ...func(*consensus.Options)) (g *group, last uint64) {
	g = newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
		readmit(o)
		o.Timing.Snapshot = 10
		for _, change := range v3 {
			if o.ID == "v3" {
				change(o)
			}
		}
	})
	g.all()
	g.allVote(10 * time.Second)
	g.kill("v3")
	time.Sleep(5 * time.Second)
	largeView(t, g.members["v1"], 100)
	awaitSnapshots()
	decide(t, g.members["v1"], announce("z")) // one entry follows the snapshot
	for _, id := range []cluster.NodeID{"v1", "v2"} {
		g.network.Rate("v3", id, slowRate)
	}
	g.open("v3")
	return g, g.members["v1"].Status().Last
}

// Raft's main loop takes no heartbeat while it installs a snapshot. A voter that felt cut off then
// would ask for a new server ID.
func TestVoterStaysInTouchDuringASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, last := backForASnapshot(t)
		time.Sleep(5 * time.Second)
		if v3 := g.members["v3"]; v3.Status().Applied >= last || !consensus.InTouch(v3) {
			t.Errorf("in touch: %v; %v", consensus.InTouch(v3), v3.Status())
		}
	})
}

// Entries from before a snapshot may never have been decided. As a leader, the voter would send
// them to others as decided ones.
func TestNoEntryFromBeforeASnapshotStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, last := backForASnapshot(t)
		v3 := g.members["v3"]
		g.until(time.Minute, "it has the snapshot", func() bool { return v3.Status().Last > 50 })
		decide(t, g.members["v1"], announce("a"))
		g.until(time.Minute, "it has the log", func() bool { return v3.Status().Applied > last })
		for range 2 {
			if n, err := consensus.LogLength(v3); err != nil || n > 50 {
				t.Errorf("the log spans %d entries: %v", n, err)
			}
			g.kill("v3")
			v3 = g.open("v3")
		}
	})
}

// The first entries after a snapshot are stored so slowly that the leader sends them again. By then
// the voter's log goes beyond the snapshot, and lacks the entry that the request follows.
func TestEntriesAfterASnapshotComeTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var v3 atomic.Pointer[consensus.Coordinator]
		g, _ := backForASnapshot(t, func(o *consensus.Options) {
			consensus.StallWrites(o, func() <-chan struct{} {
				if c := v3.Load(); c != nil && c.Status().Applied > 50 && v3.Swap(nil) != nil {
					time.Sleep(3 * time.Second)
				}
				return nil
			})
		})
		v3.Store(g.members["v3"])
		g.until(time.Minute, "a write is slow", func() bool { return v3.Load() == nil })
		time.Sleep(5 * time.Second)
		decide(t, g.members["v1"], announce("a"))
		g.until(5*time.Second, "v3 has the log", func() bool {
			return g.members["v3"].Status().Applied >= g.members["v1"].Status().Last
		})
	})
}

// A deposed leader has undecided entries beyond the end of its successor's snapshot.
func TestUndecidedEntriesReachTheEndOfASnapshot(t *testing.T) {
	for name, meanwhile := range map[string]func(g *group, leader, third string){
		"entries follow": func(*group, string, string) {},
		// Nothing is decided without the voter, so no snapshot can end later.
		"the third voter is down": func(g *group, _, third string) { g.kill(third) },
		"no entry follows": func(g *group, leader, _ string) {
			must(g.t, consensus.TakeSnapshot(g.members[leader]))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, old := withLongUndecidedLog(t)
				leader := g.leaderOf(t)
				decide(t, g.members[leader], announce("z"))
				for _, p := range g.peers {
					if p.ID != old && p.ID != leader {
						meanwhile(g, leader, p.ID)
					}
				}
				back := g.open(old)
				g.until(10*time.Second, "it has the leader's log", func() bool {
					return consensus.Decided(back).Nodes["z"].ID != "" &&
						back.Status().Last == g.members[leader].Status().Last
				})
				decide(t, back, announce("y"))
			})
		})
	}
}

// withLongUndecidedLog returns a group whose former leader is down. That one's undecided entries
// end a little after the snapshots of the others, so that no compaction drops them.
func withLongUndecidedLog(t *testing.T) (g *group, old string) {
	g = newGroup(t, 3, t.TempDir(), func(o *consensus.Options) {
		readmit(o)
		o.Timing.Snapshot = 10
	})
	g.all()
	g.allVote(10 * time.Second)
	old = g.leaderOf(t)
	g.network.Isolate(cluster.NodeID(old))
	consensus.AppendBarriers(g.members[old], 27)
	time.Sleep(time.Second)
	g.kill(old)
	g.network.Heal()
	largeView(t, g.members[g.leaderOf(t)], 20)
	time.Sleep(time.Second)
	for id, c := range g.members {
		must(t, consensus.TakeSnapshot(c))
		// Without a delay, virtual time would stand still while the snapshot is sent for ever.
		g.network.Delay(cluster.NodeID(old), cluster.NodeID(id), 5*time.Millisecond)
	}
	for _, p := range g.peers { // the leader still holds a request with the dropped entries
		if p.ID != old {
			g.kill(p.ID)
			g.open(p.ID)
		}
	}
	return g, old
}
