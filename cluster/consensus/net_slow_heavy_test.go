//go:build heavy

package consensus_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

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
