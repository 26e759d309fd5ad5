package insync

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/health"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/storage/record"
)

func mid(name string) cluster.MemberID {
	return cluster.MemberID{Node: cluster.NodeID(name),
		Store: cluster.StoreID{name[0], name[len(name)-1]}}
}

var (
	mP, mR, mS = mid("P"), mid("R"), mid("S")
	epoch0     = time.Unix(1000, 0)
)

// groupOf is a group at a version whose in-sync set is P and the others.
func groupOf(version uint64, others ...cluster.MemberID) cluster.Group {
	g := cluster.Group{ID: cluster.GroupID{1}, Version: version, Epoch: testEpoch, First: 1,
		Primary: mP,
		Members: []cluster.Member{{MemberID: mP, InSync: true}}}
	for _, m := range others {
		g.Members = append(g.Members, cluster.Member{MemberID: m, InSync: true})
	}
	return g
}

// testReign is a term with n records in its log.
func testReign(t testing.TB, g cluster.Group, n int) *Term {
	t.Helper()
	r := openRing(1<<20, 0, 1)
	reign := NewTerm(g, mP, r, false, epoch0)
	for range n {
		mustAppend(t, r, rec("k", 1))
	}
	return reign
}

// waiting starts a wait and returns its result; it has begun to wait, or has ended, when waiting
// returns. In a bubble.
func waiting(ctx context.Context, g *Term, lsn cluster.LSN) <-chan error {
	out := make(chan error, 1)
	go func() { out <- g.Wait(ctx, lsn) }()
	synctest.Wait()
	return out
}

func isWaiting(t testing.TB, c <-chan error) {
	t.Helper()
	synctest.Wait()
	select {
	case err := <-c:
		t.Fatalf("it ended: %v", err)
	default:
	}
}

func ended(t testing.TB, c <-chan error, want error) {
	t.Helper()
	synctest.Wait()
	select {
	case err := <-c:
		if !errors.Is(err, want) {
			t.Fatalf("it ended with %v, want %v", err, want)
		}
	default:
		t.Fatal("it still waits")
	}
}

func TestReignAlone(t *testing.T) {
	g := testReign(t, groupOf(1), 3)
	if g.Committed() != 3 || g.members() != 1 {
		t.Fatalf("commit point %d, %d members", g.Committed(), g.members())
	}
	if err := g.Wait(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	if n := testing.AllocsPerRun(100, func() { _ = g.Wait(context.Background(), 3) }); n != 0 {
		t.Errorf("%v allocations for a wait alone", n)
	}
}

// Rule 1.5: the commit point is the lowest acknowledged LSN of the set, and never goes back.
func TestReign15CommitPointIsTheLowestOfTheSet(t *testing.T) {
	g := testReign(t, groupOf(1, mR, mS), 10)
	for _, step := range []struct {
		id   cluster.MemberID
		lsn  cluster.LSN
		want cluster.LSN
	}{{mR, 5, 0}, {mS, 3, 3}, {mS, 8, 5}, {mR, 4, 5}, {mR, 9, 8}, {mS, 10, 9}, {mid("X"), 1,
		9}, {mR, 10, 10}} {
		g.Ack(step.id, step.lsn, epoch0)
		if got := g.Committed(); got != step.want {
			t.Fatalf("after %v acknowledged %d: commit point %d, want %d", step.id, step.lsn, got,
				step.want)
		}
	}
}

// 2.2: nothing is answered before every member holds the whole inherited log.
func TestReign22WaitsForTheInheritedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := openRing(1<<20, 20, 21)
		group := groupOf(1, mR)
		group.First = 21
		g := NewTerm(group, mP, r, false, epoch0)
		w := waiting(t.Context(), g, 3) // a record of long ago
		g.Ack(mR, 19, epoch0)
		isWaiting(t, w)
		g.Ack(mR, 20, epoch0)
		ended(t, w, nil)
	})
}

// Rule 1.5: one acknowledgement wakes all that it covers, each once, and nobody else.
func TestReign15OneAckWakesAllThatItCovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := testReign(t, groupOf(1, mR), 100)
		var all []<-chan error
		for lsn := cluster.LSN(100); lsn >= 1; lsn-- {
			all = append(all, waiting(t.Context(), g, lsn))
		}
		g.Ack(mR, 60, epoch0)
		synctest.Wait()
		for i, w := range all {
			if lsn := 100 - i; lsn <= 60 {
				ended(t, w, nil)
			} else {
				isWaiting(t, w)
			}
		}
		g.Ack(mR, 100, epoch0)
		synctest.Wait()
		for _, w := range all[:40] {
			ended(t, w, nil)
		}
		if len(g.waiters) != 0 {
			t.Fatalf("%d waiters left", len(g.waiters))
		}
	})
}

func TestReign16CancelledWaiterIsUnconfirmedAndLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := testReign(t, groupOf(1, mR), 10)
		ctx, cancel := context.WithCancel(t.Context())
		a, b, c := waiting(t.Context(), g, 4), waiting(ctx, g, 5), waiting(t.Context(), g, 6)
		cancel()
		synctest.Wait()
		err := <-b
		if !errors.Is(err, kverr.ErrUnconfirmed) || !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if len(g.waiters) != 2 {
			t.Fatalf("%d waiters left of 2", len(g.waiters))
		}
		g.Ack(mR, 10, epoch0)
		ended(t, a, nil)
		ended(t, c, nil)
	})
}

// A waiter that is woken and cancelled in the same moment leaves no stale result for the next user
// of its memory.
func TestReignWokenAndCancelledAtOnce(t *testing.T) {
	for range 2000 {
		g := testReign(t, groupOf(1, mR), 2)
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(cancel)
		wg.Go(func() { g.Ack(mR, 1, epoch0) })
		_ = g.Wait(ctx, 1)
		wg.Wait()
		ctx2, cancel2 := context.WithCancel(t.Context())
		cancel2()
		if err := g.Wait(ctx2, 2); !errors.Is(err, kverr.ErrUnconfirmed) {
			t.Fatalf("a wait for what nobody acknowledged: %v", err)
		}
	}
}

// Rule 1.6: fencing ends every wait, unconfirmed, and what comes after; a lease in the same epoch
// lets it go on.
func TestReign16FenceWakesAllAsUnconfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := testReign(t, groupOf(1, mR), 10)
		a, b := waiting(t.Context(), g, 1), waiting(t.Context(), g, 10)
		g.Fence()
		for _, w := range []<-chan error{a, b} {
			synctest.Wait()
			if err := <-w; !errors.Is(err, kverr.ErrUnconfirmed) ||
				!errors.Is(err, kverr.ErrFenced) {
				t.Fatal(err)
			}
		}
		if err := g.Wait(t.Context(), 10); !errors.Is(err, kverr.ErrUnconfirmed) {
			t.Fatalf("a wait begun after the fence: %v", err)
		}
		g.Ack(mR, 10, epoch0)
		if err := g.Wait(t.Context(), 10); !errors.Is(err, kverr.ErrUnconfirmed) {
			t.Fatalf("a wait for what is committed, fenced: %v", err)
		}
		if _, err := g.Log.Append(testEpoch, nil); !errors.Is(err, replog.ErrGateClosed) {
			t.Fatalf("append, fenced: %v", err)
		}
		g.Unfence()
		if err := g.Wait(t.Context(), 10); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, g.Log, rec("k", 1))
	})
}

// 7.5: what a hand-over has drained was confirmed with a valid lease. Who appended it and comes to
// wait after that is served, too.
func TestReign75WaitAfterTheDrain(t *testing.T) {
	for _, alone := range []bool{true, false} {
		group := groupOf(1, mR)
		if alone {
			group = groupOf(1)
		}
		g := testReign(t, group, 10)
		g.Ack(mR, 9, epoch0)
		g.Drained.Store(9)
		g.Fence()
		if err := g.Wait(t.Context(), 9); err != nil {
			t.Errorf("alone=%v: a wait for what was drained: %v", alone, err)
		}
		if err := g.Wait(t.Context(), 10); !errors.Is(err, kverr.ErrUnconfirmed) {
			t.Errorf("alone=%v: a wait for what was not: %v", alone, err)
		}
	}
}

// Alone and fenced, nothing is confirmed either.
func TestReign16FencedAlone(t *testing.T) {
	g := testReign(t, groupOf(1), 3)
	g.Fence()
	if err := g.Wait(t.Context(), 3); !errors.Is(err, kverr.ErrUnconfirmed) {
		t.Fatal(err)
	}
}

func TestReignHoldAndResume(t *testing.T) {
	g := testReign(t, groupOf(1), 1)
	g.Hold()
	if _, err := g.Log.Append(testEpoch, nil); !errors.Is(err, replog.ErrGateClosed) {
		t.Fatalf("append while writes are held: %v", err)
	}
	g.Resume()
	mustAppend(t, g.Log, rec("k", 1))
}

func TestReignStalls(t *testing.T) {
	g := testReign(t, groupOf(1, mR, mS), 10)
	at := func(s int) time.Time { return epoch0.Add(time.Duration(s) * time.Second) }
	stalls := func(second int, r, s time.Duration) {
		t.Helper()
		for id, want := range map[cluster.MemberID]time.Duration{mR: r, mS: s} {
			m := health.Member{Member: cluster.Member{MemberID: id}}
			if g.Describe(&m, at(second)); m.Stall != want*time.Second {
				t.Fatalf("at %d, %v has stalled for %v", second, id, m.Stall)
			}
		}
	}
	g.Ack(mR, 10, at(1))
	g.Ack(mS, 5, at(3))
	stalls(7, 0, 4)
	g.Ack(mS, 5, at(9)) // no progress
	stalls(9, 0, 6)
	mustAppend(t, g.Log, rec("k", 1))
	g.Ack(mS, 6, at(10))
	stalls(11, 0, 1) // R is first seen to lack something
	stalls(14, 3, 4)
}

// A member that is gone is named at once, and is waited for all the same until the view shows that
// it is out: what is proposed may be refused, and then a failover may choose it.
func TestReignWaitsForWhoIsGone(t *testing.T) {
	g := testReign(t, groupOf(1, mR, mS), 10)
	g.Ack(mR, 10, epoch0)
	g.Ack(mS, 9, epoch0)
	if !g.SetGone(mS, true) || g.SetGone(mS, true) {
		t.Error("it is not news once")
	}
	g.Rule(mS, lost, 2)
	leave(t, g, groupOf(1, mR, mS), mS)
	g.Unrequire(mS)
	if got := g.Committed(); got != 9 {
		t.Fatalf("committed up to %d while it is in the set", got)
	}
	g.Ack(mS, 9, epoch0)
	if g.IsGone(mS) {
		t.Error("it has said something, and still counts as gone")
	}
	g.SetGone(mS, true)
	g.Observe(groupOf(2, mR), epoch0)
	if got := g.Committed(); got != 10 {
		t.Errorf("committed up to %d when it is out", got)
	}
}

const testEpoch = 3

// rec is a record of a key with a value of size bytes that depends on the key.
func rec(key string, size int) record.Record {
	return record.Record{Slot: cluster.KeySlot([]byte(key)), Key: []byte(key),
		Value: bytes.Repeat([]byte{key[len(key)-1]}, size)}
}

func mustAppend(t testing.TB, r *replog.Log, recs ...record.Record) cluster.LSN {
	t.Helper()
	lsn, err := r.Append(testEpoch, recs)
	if err != nil {
		t.Fatal(err)
	}
	return lsn
}

func openRing(limit int64, end, first cluster.LSN) *replog.Log {
	r := replog.New(limit, end, false)
	r.OpenGate(testEpoch, first)
	return r
}
