//go:build heavy

package consensus_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// largeView announces so many nodes that the view takes several seconds at slowRate: longer than a
// voter may be silent.
func largeView(t testing.TB, c *consensus.Coordinator, nodes int) {
	for i := range nodes {
		cmd := announce(fmt.Sprint("n", i))
		cmd.Node.Addr = strings.Repeat("a", cluster.MaxAddr)
		decide(t, c, cmd)
	}
}

const slowRate = 8 << 10 // bytes per second

// A large view reaches a node over a slow link, and so do later ones.
func TestLargeViewOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, "", func(o *consensus.Options) { o.Timing = consensus.ForLAN() })
		g.all()
		const nodes = 100
		largeView(t, g.members["v1"], nodes)
		for _, p := range g.peers {
			g.network.Rate("f", cluster.NodeID(p.ID), slowRate)
		}
		f := g.open("f")
		began := time.Now()
		same(t, nodes, f)
		if took := time.Since(began); took < 2*cluster.DefaultLease {
			t.Errorf("the view took only %v, so the link is not slow", took)
		}
		decide(t, f, announce("later"))
		same(t, nodes+1, f)
	})
}

// A coordinator without a vote gets each view promptly, whichever follower has a slow link to it.
func TestSlowFollowerDelaysNoView(t *testing.T) {
	const delay = 200 * time.Millisecond
	for _, slow := range []string{"v1", "v2", "v3"} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 3, "", func(o *consensus.Options) { o.Timing = consensus.ForLAN() })
			g.all()
			f := g.open("f")
			decide(t, f, announce("a"))
			leader := g.leaderOf(t)
			if leader == slow {
				return
			}
			g.network.Partition("f", cluster.NodeID(leader)) // for a while, f watches at a follower
			time.Sleep(5 * time.Second)
			g.network.Heal()
			time.Sleep(15 * time.Second)
			g.network.Delay("f", cluster.NodeID(slow), delay)
			decide(t, f, announce("b"))
			time.Sleep(time.Second)

			decide(t, g.members[leader], announce("c"))
			time.Sleep(delay / 2)
			if _, known := f.View().Nodes["c"]; !known {
				t.Errorf("beside a slow link to %s, the view is late", slow)
			}
		})
	}
}

// A voter that reaches the other follower, but not the leader, can soon have commands decided.
func TestLeadGoesToTheVoterThatReachesAll(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, "", func(o *consensus.Options) { o.Timing = consensus.ForLAN() })
		g.all()
		decide(t, g.members["v1"], announce("a"))
		leader, apart := g.leaderOf(t), "v1"
		if leader == apart {
			apart = "v2"
		}

		g.network.Isolate(cluster.NodeID(apart))
		time.Sleep(time.Minute)
		g.network.Heal()
		time.Sleep(time.Minute)
		if now := g.leaderOf(t); now != leader {
			t.Fatalf("the lead has gone from %s to %s, although neither reached %s",
				leader, now, apart)
		}

		g.network.Partition(cluster.NodeID(leader), cluster.NodeID(apart))
		time.Sleep(8 * time.Second)
		_, err := g.members[apart].Propose(within(t, time.Second), announce("b"))
		must(t, err)
	})
}

// snapshotOnItsWay adds a voter v4 that needs a large snapshot over a slow link.
func snapshotOnItsWay(t *testing.T, nodes int, rate int64) (g *group, v4 *consensus.Coordinator) {
	g = newGroup(t, 3, "", func(o *consensus.Options) {
		o.Timing = consensus.ForLAN()
		o.Timing.Snapshot = 10
		o.Voter, o.Volatile = o.ID == "v4", true
	})
	g.all()
	largeView(t, g.members["v1"], nodes)
	awaitSnapshots()
	for _, p := range g.peers {
		g.network.Rate("v4", cluster.NodeID(p.ID), rate)
	}
	v4 = g.open("v4")
	must(t, g.members["v1"].AddVoter(within(t, time.Minute),
		consensus.Peer{ID: "v4", Addr: g.ends["v4"].Addr()}))
	return g, v4
}

// A new voter receives a large snapshot over a slow link.
func TestLargeSnapshotOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes = 100
		g, v4 := snapshotOnItsWay(t, nodes, slowRate)
		for ctx := within(t, time.Minute); v4.Status().Applied < g.members["v1"].Status().Last; {
			if time.Sleep(time.Second); ctx.Err() != nil {
				t.Fatalf("it has not received the log: %v", v4.Status())
			}
		}
	})
}

// A coordinator closes at once while a snapshot is on its way over a slow link, whichever end it
// is.
func TestCloseDuringASlowSnapshot(t *testing.T) {
	nodes := testkit.BySize(100, 100, 400) // the snapshot takes equally long at each size
	for _, closing := range []string{"leader", "v4"} {
		synctest.Test(t, func(t *testing.T) {
			g, _ := snapshotOnItsWay(t, nodes, slowRate*int64(nodes)/800)
			time.Sleep(5 * time.Second)
			if closing == "leader" {
				closing = g.leaderOf(t)
			}
			began := time.Now()
			must(t, g.members[closing].Close())
			if took := time.Since(began); took > 5*time.Second {
				t.Errorf("%s took %v to close", closing, took)
			}
		})
	}
}

// A voter comes back on a slow link and lacks a part of the log that takes longer than Raft gives a
// request. It catches up all the same.
func TestLongLogOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, "", func(o *consensus.Options) { o.Timing = consensus.ForLAN() })
		g.all()
		decide(t, g.members["v2"], announce("a"))
		same(t, 1, g.members["v1"], g.members["v2"], g.members["v3"])
		lead, away := g.leaderOf(t), "v1"
		if lead == away {
			away = "v2"
		}
		g.network.Isolate(cluster.NodeID(away))
		largeView(t, g.members[lead], 40)
		g.network.Heal()
		for _, p := range g.peers {
			if p.ID != away {
				g.network.Rate(cluster.NodeID(away), cluster.NodeID(p.ID), slowRate)
			}
		}
		same(t, 41, g.members[away])
	})
}
