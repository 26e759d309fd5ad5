//go:build heavy

package consensus_test

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/transport"
)

// keepBusy proposes commands to a voter for two seconds, and returns after the first.
func keepBusy(t *testing.T, c *consensus.Coordinator) {
	var proposals sync.WaitGroup
	ctx := within(t, 2*time.Second)
	t.Cleanup(proposals.Wait)
	proposals.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			_, _ = c.Propose(ctx, announce(fmt.Sprint(i)))
			time.Sleep(20 * time.Millisecond)
		}
	})
	time.Sleep(time.Second)
}

// The leader is busy, and its successor is further from it than the other followers are. They get
// each entry first, and would refuse their votes.
func TestSuccessorThatLagsWinsTheFirstElection(t *testing.T) {
	testkit.Slow(t)
	for _, voters := range []int{3, 5} {
		synctest.Test(t, func(t *testing.T) {
			g, ids, _ := quietGroup(t, voters)
			leader, successor := g.members[ids[0]], g.members[ids[1]]
			term := leader.Status().Term
			g.network.Delay(cluster.NodeID(ids[0]), cluster.NodeID(ids[1]), 40*time.Millisecond)
			keepBusy(t, leader)

			consensus.GiveWay(leader, ids[1])
			time.Sleep(100 * time.Millisecond)

			if s := successor.Status(); s.Term != term+1 || s.Leader != ids[1] {
				t.Errorf("of %d voters, %s should lead in term %d: %v", voters, ids[1], term+1, s)
			}
		})
	}
}

// The look at the leader's health and a failover can each begin a search for a successor.
func TestTwoSearchesAskOneSuccessor(t *testing.T) {
	for _, hadHeadStart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g, ids, _ := quietGroup(t, 3)
			leader := g.members[ids[0]]
			term := leader.Status().Term
			for _, id := range ids[1:] {
				g.network.Delay(cluster.NodeID(ids[0]), cluster.NodeID(id), 40*time.Millisecond)
			}
			if hadHeadStart {
				consensus.GiveHeadStart(leader, g.members[ids[1]])
				time.Sleep(time.Second)
			} else {
				keepBusy(t, leader)
			}

			var searches sync.WaitGroup
			for _, id := range ids[1:] {
				searches.Go(func() { consensus.GiveWay(leader, id) })
				time.Sleep(30 * time.Millisecond)
			}
			searches.Wait()
			time.Sleep(200 * time.Millisecond)

			if s := g.members[ids[1]].Status(); s.Term != term+1 || s.Leader == "" {
				t.Errorf("earlier head start %t: there should be a leader in term %d: %v",
					hadHeadStart, term+1, s)
			}
		})
	}
}

// The leader misses a voter that the other follower reaches. So it must offer the lead before a
// failover to its own host, even if its first offer meets the head start of another search.
func TestFailoverWaitsForAHeadStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ids, _ := quietGroup(t, 3)
		leader, successor := g.members[ids[0]], g.members[ids[1]]
		g.network.Partition(cluster.NodeID(ids[0]), cluster.NodeID(ids[2]))
		time.Sleep(2 * time.Second)
		// An offer first waits half a second for the voter that the leader misses.
		time.AfterFunc(375*time.Millisecond, func() { consensus.GiveHeadStart(leader, successor) })
		holds := consensus.HoldsFailover(leader)
		if !holds() || consensus.HasYielded(leader) {
			t.Fatal("the first offer should have met the head start")
		}

		for began := time.Now(); holds(); time.Sleep(50 * time.Millisecond) {
			if time.Since(began) > 2*time.Second {
				t.Fatal("the failover still waits")
			}
		}

		if s := successor.Status(); s.Leader != ids[1] {
			t.Errorf("%s should lead before the failover begins: %v", ids[1], s)
		}
	})
}

// If its links break, a leader looks for a successor five times a second. If each failed hand-over
// held the entries back again, commands would wait most of the time.
func TestFailedHandOversHoldCommandsUpOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ids, _ := quietGroup(t, 3)
		leader, successor := g.members[ids[0]], g.members[ids[1]]
		g.network.Partition(cluster.NodeID(ids[0]), cluster.NodeID(ids[1]))
		consensus.GiveHeadStart(leader, successor)
		decide(t, leader, announce("b"))

		for i := range 3 {
			consensus.GiveHeadStart(leader, successor)
			_, err := leader.Propose(within(t, 50*time.Millisecond), announce(fmt.Sprint(i)))
			if err != nil {
				t.Fatalf("after %d failed hand-overs a command gets: %v", i+2, err)
			}
		}
	})
}

// While a successor has its head start, a majority needs that successor. So the head start is short
// even if a starved voter has stretched all time-outs.
func TestSuccessorDiesDuringItsHeadStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3, "", func(o *consensus.Options) {
			o.Timing, o.Transport = consensus.ForLAN(), amongStarved{o.Transport}
		})
		g.all()
		decide(t, g.members["v1"], announce("a"))
		settle()
		id := g.leaderOf(t)
		leader, successor := g.members[id], g.besides(id)[0]
		term := leader.Status().Term
		consensus.GiveHeadStart(leader, g.members[successor])
		g.kill(successor)

		_, err := leader.Propose(within(t, 300*time.Millisecond), announce("b"))

		if now := leader.Status().Term; err != nil || now != term {
			t.Errorf("the term has gone from %d to %d, and a command gets: %v", term, now, err)
		}
	})
}

// amongStarved is a transport that reports the same scheduling delay of all voters.
type amongStarved struct{ transport.Transport }

func (amongStarved) Delays() cluster.Delays {
	const d = 100 * time.Millisecond
	return cluster.Delays{Own: d, Hosts: map[string]time.Duration{"v1": d, "v2": d, "v3": d}}
}
