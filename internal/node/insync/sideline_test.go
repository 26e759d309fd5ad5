package insync

import (
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/testing/synctest"
)

// withoutS returns groupOf with S as a member outside the set.
func withoutS(version uint64, inSync ...cluster.MemberID) cluster.Group {
	g := groupOf(version, append(inSync, mS)...)
	for i := range g.Members {
		g.Members[i].InSync = g.Members[i].InSync && g.Members[i].MemberID != mS
	}
	return g
}

// S is sidelined, and R leaves the set by itself. No write is acknowledged by P alone, even if the
// link of S ends meanwhile.
func TestSidelinedMemberIsRecalledBeforeAWriteIsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := testReign(t, groupOf(1, mR, mS), 5)
		g.Sideline(mS, 2)
		g.Observe(withoutS(2, mR), epoch0)
		mustAppend(t, g.Log, rec("k", 1))
		g.Ack(mR, 6, epoch0)
		ended(t, waiting(t.Context(), g, 6), nil)

		mustAppend(t, g.Log, rec("k", 1))
		w := waiting(t.Context(), g, 7)
		g.Observe(withoutS(3), epoch0)
		g.Unrequire(mS)
		isWaiting(t, w)
		g.Ack(mS, 7, epoch0)
		ended(t, w, nil)
	})
}

// R lags while the removal of S is on its way. R stays until S is back, or lags too.
func TestLaggardStaysUntilItsStandInIsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, lags := testReign(t, groupOf(1, mR, mS), 5), []cluster.MemberID{mR}
		g.Sideline(mS, 2)
		if len(RemovalsOfStarved(groupOf(1, mR, mS), g)) != 1 {
			t.Fatal("S is not proposed out")
		}
		if g.DropLaggards(groupOf(1, mR, mS), lags, epoch0) || g.KeepsOut(mS) {
			t.Fatal("S is in the set, and should simply stay")
		}
		g.Observe(withoutS(2, mR), epoch0)
		if !g.DropLaggards(withoutS(2, mR), lags, epoch0) {
			t.Error("R may leave before S is back")
		}
		if g.DropLaggards(withoutS(2, mR), append(lags, mS), epoch0) {
			t.Error("writers wait for two laggards for ever")
		}
	})
}

type reportsDelays struct {
	cluster.Coordinator
	delays cluster.Delays
}

func (r reportsDelays) Delays() cluster.Delays { return r.delays }

// startsAlone returns a term that has only P in its set, on a host with the delay own. S is
// starved.
func startsAlone(t *testing.T, own time.Duration, out ...cluster.MemberID) (*Term, cluster.Group) {
	group := groupOf(1)
	for _, m := range out {
		group.Members = append(group.Members, cluster.Member{MemberID: m})
	}
	d := cluster.Delays{Own: own, Hosts: map[string]time.Duration{"S": time.Second}}
	g := testReign(t, group, 5)
	g.RecallAtStart(cluster.View{Level: cluster.ServiceLevel}, group,
		&config.Config{ID: mP.Node, Coordinator: reportsDelays{delays: d}})
	return g, group
}

// The primary R has died while S was sidelined. Its successor acknowledges nothing alone.
func TestNewReignRecallsAStarvedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for own, want := range map[time.Duration]bool{0: true, time.Second: false} {
			if g, _ := startsAlone(t, own, mR, mS); g.Requires(mS) != want {
				t.Errorf("with a delay of %v here, S is required: %v", own, !want)
			}
		}
	})
}

// Writers did not wait for S, so it may hold less than was committed. It has lost nothing.
func TestRecalledMemberMayBeBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, group := startsAlone(t, 0, mR, mS)
		g.FindLacking(mS, 3, 5)
		if !g.DropLaggards(group,
			g.Laggards(time.Now(), time.Second, cluster.Delays{}), time.Now()) {
			t.Error("writers do not wait for S")
		}
	})
}

// The disk of R was put back while S is sidelined. R must not be able to lead until S is back.
func TestLackingMemberDoesNotWaitForItsStandIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := testReign(t, withoutS(2, mR), 5)
		g.Sideline(mS, 2)
		g.Ack(mR, 5, epoch0)
		g.FindLacking(mR, 3, 0)
		g.DropLaggards(withoutS(2, mR), g.Laggards(epoch0, time.Second, cluster.Delays{}), epoch0)
		if g.Counts(mR) || !g.Requires(mS) {
			t.Errorf("R counts: %v, S is required: %v", g.Counts(mR), g.Requires(mS))
		}
	})
}

// A host may die of its load. Writers must not wait for it until LagTimeout.
func TestNewReignDoesNotWaitForADeadStarvedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if g, _ := startsAlone(t, 0, mS); g.Requires(mS) {
			t.Error("S is recalled, although a group of two sidelines nobody")
		}
		if g, _ := startsAlone(t, 0, mR, mS); !g.Expects() {
			t.Error("nobody looks whether S is gone")
		}
	})
}

// R has handed over while S was sidelined, and closes. Its successor acknowledges nothing alone.
func TestNewReignRecallsAStarvedMemberLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := cluster.Delays{Hosts: map[string]time.Duration{"S": time.Second}}
		g := testReign(t, withoutS(1, mR), 5)
		g.RecallAtStart(cluster.View{Level: cluster.ServiceLevel}, withoutS(1, mR),
			&config.Config{ID: mP.Node, Coordinator: reportsDelays{delays: d}})
		if g.Requires(mS) {
			t.Error("writers wait for S without need")
		}
		g.Observe(withoutS(2), epoch0)
		isWaiting(t, waiting(t.Context(), g, 5))
	})
}
