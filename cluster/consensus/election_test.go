//go:build heavy

package consensus_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// quietGroup returns voters that have nothing left to write, with the leader first. Writes of the
// voters that slow is called for wait until d has passed.
func quietGroup(t *testing.T, voters int) (g *group, ids []string,
	slow func(d time.Duration, ids ...string)) {
	var stalled sync.Map
	g = newGroup(t, voters, t.TempDir(), func(o *consensus.Options) {
		o.Timing = consensus.ForLAN()
		consensus.StallWrites(o, func() <-chan struct{} {
			until, _ := stalled.Load(o.ID)
			release, _ := until.(chan struct{})
			return release
		})
	})
	g.all()
	decide(t, g.members["v2"], announce("a"))
	settle()
	ids = []string{g.leaderOf(t)}
	for _, p := range g.peers {
		if p.ID != ids[0] {
			ids = append(ids, p.ID)
		}
	}
	return g, ids, func(d time.Duration, ids ...string) {
		release := make(chan struct{})
		for _, id := range ids {
			stalled.Store(id, release)
		}
		time.AfterFunc(d, func() { close(release) })
	}
}

// A leader that closes asks both followers to stand for election, because their disks are slow.
// It sends heartbeats while they store their new terms. They elect a leader all the same.
func TestLeaderClosesWhileDisksAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ids, slow := quietGroup(t, 3)
		slow(400*time.Millisecond, ids...)
		g.shut(ids[0])
		g.allDecide()
	})
}

// allDecide checks that every voter that runs gets a command decided.
func (g *group) allDecide() {
	g.t.Helper()
	time.Sleep(5 * time.Second) // a proposal that reaches a closing leader gets no answer
	for id, c := range g.members {
		if _, err := c.Propose(within(g.t, 30*time.Second), announce(id)); err != nil {
			g.t.Errorf("%s gets nothing decided: %v", id, err)
		}
	}
}

// handOverToThird closes the leader of five. The first two voters that it asks are slow, and stay
// candidates in the term that the third wins.
func handOverToThird(t *testing.T) (g *group, winner string) {
	g, ids, slow := quietGroup(t, 5)
	slow(300*time.Millisecond, ids[1], ids[2])
	g.shut(ids[0])
	g.until(200*time.Millisecond, "the losers hear of the winner", func() bool {
		for _, id := range ids[1:3] {
			if s := g.members[id].Status(); s.State != "Candidate" || s.Leader != ids[3] {
				return false
			}
		}
		return true
	})
	return g, ids[3]
}

func TestLosersOfHandOverLeaveTheWinnerAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, winner := handOverToThird(t)
		was := g.members[winner].Status()
		settle()
		if now := g.members[winner].Status(); now.Term != was.Term || now.Leader != winner {
			t.Errorf("the winner was %v, and is %v", was, now)
		}
	})
}

// The next leader needs the votes of both losers, which still take the winner for their leader.
func TestWinnerOfHandOverDiesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, winner := handOverToThird(t)
		g.kill(winner)
		g.allDecide()
	})
}

// The winner of a hand-over needs the loser for its majority, while that still stores its vote.
func TestSlowLoserOfHandOverKeepsTheWinner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ids, slow := quietGroup(t, 3)
		term := g.members[ids[0]].Status().Term
		slow(600*time.Millisecond, ids[1])
		g.shut(ids[0])
		settle()
		if s := g.members[ids[2]].Status(); s.Term != term+1 || s.Leader != ids[2] {
			t.Errorf("%s should lead in term %d, and is %v", ids[2], term+1, s)
		}
	})
}

// Both followers take longer for a write than the leader waits for a sign of life.
func TestLeaderStaysWhileFollowersWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ids, slow := quietGroup(t, 3)
		leader := g.members[ids[0]]
		was := leader.Status()
		slow(900*time.Millisecond, ids[1:]...)
		decide(t, leader, announce("b"))
		time.Sleep(5 * time.Second)
		if now := leader.Status(); now.Term != was.Term || now.Leader != ids[0] {
			t.Errorf("the leader was %v, and is %v", was, now)
		}
	})
}

// A leader gets a heartbeat of the next term, and loses its processor before it has stored that
// term. Meanwhile a request of the term after that arrives. The later term must stay.
func TestHeartbeatTakesNoTermBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ids, _ := quietGroup(t, 3)
		leader, other := g.members[ids[0]], g.members[ids[1]]
		term := leader.Status().Term
		var paused atomic.Bool
		resume := make(chan struct{})
		consensus.OnRole(leader, func(role raft.RaftState) {
			if role == raft.Follower && paused.CompareAndSwap(false, true) {
				<-resume
			}
		})
		var wg sync.WaitGroup
		wg.Go(func() { _ = consensus.SendHeartbeat(other, leader, term+1) })
		synctest.Wait()
		wg.Go(func() { _, _ = consensus.AskForVote(other, leader, term+2, 0) })
		synctest.Wait()
		close(resume)
		wg.Wait()
		if now := leader.Status().Term; !paused.Load() || now != term+2 {
			t.Errorf("paused %v; the term is %d, want %d", paused.Load(), now, term+2)
		}
	})
}

// Raft stores the term of a vote, and then the candidate. A voter that dies between the two must
// not take its previous candidate for the one of the new term: that one's log may be too short.
func TestHalfStoredVoteElectsNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, ids, _ := quietGroup(t, 3)
		voter, stale := g.members[ids[1]], g.members[ids[2]]
		s := voter.Status()
		if ok, err := consensus.AskForVote(stale, voter, s.Term+1, s.Term); !ok {
			t.Fatalf("no vote for a candidate with the whole log: %v", err)
		}
		must(t, consensus.StoreHalfAVote(voter, s.Term+5))
		g.kill(ids[0], ids[1])
		voter = g.open(ids[1])
		for range 4 { // the connections from before the restart fail first
			if ok, err := consensus.AskForVote(stale, voter, s.Term+5, 0); ok {
				t.Fatal("a vote for a candidate that lacks decided entries")
			} else if err == nil {
				return
			}
		}
		t.Error("the voter does not answer")
	})
}

// When messages are slow, both followers of a dead leader often stand for election at once. A split
// vote would cost another time-out, which lasts for seconds beside a busy service.
func TestTwoCandidatesDoNotSplitTheVote(t *testing.T) {
	testkit.Slow(t)
	const delay = 70 * time.Millisecond
	for range 30 { // about one election in ten has such a tie
		synctest.Test(t, func(t *testing.T) {
			g := newGroup(t, 3, "", func(o *consensus.Options) { o.Timing = consensus.ForLAN() })
			g.all()
			decide(t, g.members["v1"], announce("a"))
			time.Sleep(time.Second)
			old := g.leaderOf(t)
			term, others := g.members[old].Status().Term, g.besides(old)
			g.network.Delay(cluster.NodeID(others[0]), cluster.NodeID(others[1]), delay)

			g.kill(old)

			if now := g.members[g.leaderOf(t)].Status().Term; now != term+1 {
				t.Errorf("the election has taken %d terms", now-term)
			}
		})
	}
}

// The followers of a far leader answer more rarely than a heartbeat's time-out. The leader must
// still count them as present, or it would never find that it is far from all of them.
func TestAFarLeaderHandsTheLeadOver(t *testing.T) {
	testkit.Slow(t)
	for run := range 40 {
		synctest.Test(t, func(t *testing.T) {
			delay := time.Duration(250+3*run) * time.Millisecond
			g := newGroup(t, 3, "", func(o *consensus.Options) { o.Timing = consensus.ForLAN() })
			g.all()
			decide(t, g.members["v1"], announce("a"))
			time.Sleep(time.Second)
			old := g.leaderOf(t)
			term := g.members[old].Status().Term

			// Raft would make the leader step down after a sudden delay, or while it is idle.
			var proposals sync.WaitGroup
			defer proposals.Wait()
			ctx := within(t, 7*time.Second)
			for i := 1; ctx.Err() == nil; i++ {
				for _, other := range g.besides(old) {
					g.network.Delay(cluster.NodeID(old), cluster.NodeID(other),
						min(delay, time.Duration(i)*100*time.Millisecond))
				}
				proposals.Go(func() { _, _ = g.members[old].Propose(ctx, announce(fmt.Sprint(i))) })
				time.Sleep(300 * time.Millisecond)
			}

			if g.members[old].Status().Term == term {
				t.Errorf("%s still leads, %v from the others", old, delay)
			}
		})
	}
}
