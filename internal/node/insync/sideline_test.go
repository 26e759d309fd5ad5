package insync

import (
	"cmp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/health"
)

var (
	slow = health.Absence{Cause: cluster.SlowDisk, Probation: time.Second, StandsIn: true}
	lost = health.Absence{Cause: cluster.Unreachable, Probation: time.Second}
)

func leave(t *testing.T, g *Term, group cluster.Group, want ...cluster.MemberID) {
	t.Helper()
	got := g.Leavers(group, epoch0)
	slices.SortFunc(got, func(a, b cluster.MemberID) int { return cmp.Compare(a.Node, b.Node) })
	if !slices.Equal(got, want) {
		t.Fatalf("%v are to leave, want %v", got, want)
	}
}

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
		g.Rule(mS, slow, 2)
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
		g := testReign(t, groupOf(1, mR, mS), 5)
		g.Rule(mS, slow, 2)
		leave(t, g, groupOf(1, mR, mS), mS)
		g.Rule(mR, lost, 2)
		if g.Leavers(groupOf(1, mR, mS), epoch0); g.KeepsOut(mS) {
			t.Fatal("S is in the set, and should simply stay")
		}
		g.Observe(withoutS(2, mR), epoch0)
		g.Rule(mS, slow, 2) // by a look from before the recall
		leave(t, g, withoutS(2, mR))
		g.Rule(mS, lost, 2)
		leave(t, g, withoutS(2, mR), mR, mS)
	})
}

// withStarvedS lets the view say that S is sidelined because it is starved.
func withStarvedS(group cluster.Group) cluster.Group {
	for i, m := range group.Members {
		if m.MemberID == mS {
			group.Members[i].Health.Sidelined = cluster.Starved
		}
	}
	return group
}

// startsAlone returns a term that has only P in its set. S is starved.
func startsAlone(t *testing.T, out ...cluster.MemberID) (*Term, cluster.Group) {
	group := groupOf(1)
	for _, m := range out {
		group.Members = append(group.Members, cluster.Member{MemberID: m})
	}
	group = withStarvedS(group)
	g := testReign(t, group, 5)
	g.RecallAtStart(cluster.View{}, group, &config.Config{})
	return g, group
}

// The primary R has died while S was sidelined. Its successor acknowledges nothing alone.
func TestNewReignRecallsAStarvedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if g, _ := startsAlone(t, mR, mS); !g.Requires(mS) {
			t.Error("S is not required")
		}
	})
}

// Writers did not wait for S, so it may hold less than was committed. It has lost nothing.
func TestRecalledMemberMayBeBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, group := startsAlone(t, mR, mS)
		g.FindLacking(mS, 3, 5)
		if leave(t, g, group); !g.Recalls(mS) {
			t.Error("writers do not wait for S")
		}
	})
}

// The disk of R was put back while S is sidelined. R must not be able to lead until S is back.
func TestLackingMemberDoesNotWaitForItsStandIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := testReign(t, withoutS(2, mR), 5)
		g.Rule(mS, slow, 2)
		g.Ack(mR, 5, epoch0)
		g.FindLacking(mR, 3, 0)
		leave(t, g, withoutS(2, mR), mR)
		if g.Counts(mR) || !g.Requires(mS) {
			t.Errorf("R counts: %v, S is required: %v", g.Counts(mR), g.Requires(mS))
		}
	})
}

// A host may die of its load. Writers must not wait for it until LagTimeout.
func TestNewReignDoesNotWaitForADeadStarvedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if g, _ := startsAlone(t, mS); g.Requires(mS) {
			t.Error("S is recalled, although a group of two sidelines nobody")
		}
		if g, _ := startsAlone(t, mR, mS); !g.Expects() {
			t.Error("nobody looks whether S is gone")
		}
	})
}

// R has handed over while S was sidelined, and closes. Its successor acknowledges nothing alone.
func TestNewReignRecallsAStarvedMemberLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := testReign(t, withoutS(1, mR), 5)
		g.RecallAtStart(cluster.View{}, withStarvedS(withoutS(1, mR)), &config.Config{})
		if g.Requires(mS) {
			t.Error("writers wait for S without need")
		}
		g.Observe(withoutS(2), epoch0)
		isWaiting(t, waiting(t.Context(), g, 5))
	})
}

// The view tells a new term who is sidelined. Only a member that probably follows is recalled.
func TestNewReignKeepsTheSidelinedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for cause, recalled := range map[cluster.Ailment]bool{
			cluster.Far: true, cluster.SlowDisk: true, cluster.HungDisk: false,
		} {
			group := groupOf(1)
			group.Members = append(group.Members, cluster.Member{MemberID: mR},
				cluster.Member{MemberID: mS, Health: cluster.Health{Sidelined: cause}})
			g := testReign(t, group, 5)
			g.RecallAtStart(cluster.View{}, group, &config.Config{})
			if g.Requires(mS) != recalled || g.KeepsOut(mS) == recalled {
				t.Errorf("%v: required %v, kept out %v", cause, g.Requires(mS), g.KeepsOut(mS))
			}
		}
	})
}
