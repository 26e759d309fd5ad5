//go:build heavy

package consensus_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
)

// renewIdle renews the lease of an idle primary a few times, and returns by how many entries the
// log has grown after the first time.
func (l *lessor) renewIdle() uint64 {
	l.t.Helper()
	l.beat.Idle = true
	l.renew(cluster.DefaultLease)
	before := l.leader().Status().Last
	for range 3 {
		time.Sleep(cluster.DefaultLease / 3)
		l.renew(cluster.DefaultLease)
	}
	return l.leader().Status().Last - before
}

func newIdleLessor(t *testing.T) *lessor {
	l := newLessor(t, "")
	time.Sleep(time.Second)
	if n := l.renewIdle(); n != 0 {
		t.Fatalf("an idle primary has cost %d entries", n)
	}
	return l
}

func TestEveryVoterCountsFromTheRollCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newIdleLessor(t)
		for id, c := range l.members {
			if wait := consensus.WouldWait(c, l.beat.Group); wait < time.Until(l.expiry) {
				t.Errorf("%s would wait for %v of %v", id, wait, time.Until(l.expiry))
			}
		}
		l.kill(l.leaderOf(t))
		l.beyondLease()
	})
}

// A voter that knows nothing of a lease must lack an entry, so that it cannot be elected.
func TestRollCallNeedsEveryVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newIdleLessor(t)
		leader, away := l.leader(), l.follower()
		l.network.Delay(cluster.NodeID(l.leaderOf(t)), cluster.NodeID(away), 2*time.Second)
		l.beat.Seq++
		_, err := leader.Beat(within(t, cluster.DefaultLease/3), l.beat)
		must(t, err)
		if leader.Status().Last == l.members[away].Status().Last {
			t.Error("a voter has missed the lease, and has the whole log")
		}
	})
}

func TestCutOffLeaderGrantsNoIdleLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newIdleLessor(t)
		leader := l.leader()
		l.network.Isolate(cluster.NodeID(l.leaderOf(t)))
		l.beat.Seq++
		if g, err := leader.Beat(within(t, time.Second), l.beat); err == nil {
			t.Errorf("granted %v", g.For)
		}
	})
}

func TestRollCallOfAnEarlierTermIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for id, c := range newIdleLessor(t).members {
			term := c.Status().Term
			if !consensus.ConfirmsTerm(c, term) || consensus.ConfirmsTerm(c, term-1) {
				t.Errorf("%s should confirm only term %d", id, term)
			}
		}
	})
}

func TestNoRollCallAfterACommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newIdleLessor(t)
		decide(t, l.leader(), announce("q"))
		before := l.leader().Status().Last
		l.renewIdle()
		if n := l.leader().Status().Last - before; n != 1 {
			t.Errorf("%d barriers have followed the command, want 1", n)
		}
	})
}
