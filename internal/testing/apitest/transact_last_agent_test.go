//go:build heavy

package apitest

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node/request"
)

// The group that commits without a prepare is the only one with reads that no intent covers.
func TestWhichGroupIsTheLastAgent(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		nearA, nearB := r.key(0, "read"), r.key(1, "read")
		for _, c := range []struct {
			reads    [][]byte
			scans    bool
			home     int
			inA, inB int
		}{
			{nil, false, primaryA, 0, 1},
			{[][]byte{r.a, r.b, nearA}, false, primaryA, 0, 1},
			{[][]byte{r.a, r.b, nearB}, false, primaryB, 1, 0},
			{[][]byte{nearA, nearB}, false, primaryA, 1, 1},
			{nil, true, primaryA, 1, 1},
		} {
			commit := r.hold(aCommit, caller, c.home)
			call := r.transact(r.ctx, caller, func(tx *kv.Tx, run int) error {
				if _, _ = tx.GetMany(c.reads); c.scans {
					_, _ = scanAll(&tx.ReadTx, "k/")
				}
				return r.addToBoth(tx, run)
			})
			time.Sleep(100 * time.Millisecond) // the first scan waits for the key index
			call.waits()
			r.wantIntents(primaryA, c.inA)
			r.wantIntents(primaryB, c.inB)
			commit.release()
			call.ends(nil).ran(1)
			r.rests(0)
		}
		r.has(caller, "50 50")
	})
}

// No intent holds the keys of the last agent. So its commit checks what the run has read there.
func TestLastAgentChecksItsReads(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		for i, key := range [][]byte{r.a, r.key(0, "read")} {
			p := r.prepare(func(tx *kv.Tx, _ int) error {
				value, _ := tx.Get(key)
				tx.Set(r.a, value)
				tx.Set(r.b, value)
				return nil
			})
			r.set(fmt.Sprint(i), key)
			p.held.release()
			p.ends(nil).ran(2)
			r.has(caller, fmt.Sprint(i, i))
			r.rests(0)
		}
	})
}

// Each has prepared the key that the other one's last agent waits for.
func TestCrossedLastAgentsDoNotDeadlock(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		older := r.prepare(r.ownBoth)
		younger := r.transact(r.ctx, primaryA, r.ownBoth)
		younger.waits()
		older.commit()
		younger.ends(nil).ran(2).after(0, 100*time.Millisecond)
		r.has(caller, "20 20")
		r.rests(0)
	})
}

func TestRefusalOfTheLastAgentDropsTheIntents(t *testing.T) {
	limitedTo(cacheLimit).run(t, func(t *testing.T, r *txRig) {
		r.set("text", r.a)
		r.transact(r.ctx, caller, r.addToBoth).ends(kv.ErrNotInteger).ran(1)
		r.fillUp(0)
		r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			tx.Set(r.a, make([]byte, 50<<10))
			tx.Set(r.b, nil)
			return nil
		}).ends(kv.ErrFull).ran(1)
		r.has(caller, "text -")
		r.rests(0)
	})
}

func TestLastAgentDeletesNoAbsentKey(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		w, other := listen(t, r.Node(primaryA), "", kv.Now), r.key(0, "other")
		synctest.Wait() // the watch has begun
		r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			tx.Delete(r.a)
			tx.Set(other, nil)
			tx.Delete(r.b)
			return nil
		}).ends(nil).ran(1)
		synctest.Wait()
		w.has(string(other))
		r.rests(0)
	})
}

// A split takes some of the last agent's slots. Then all prepare, in the same run.
func TestSplitDividesTheLastAgent(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		stays := r.key(1, "stays")
		commit := r.hold(aCommit, caller, primaryB)
		c := r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			for _, key := range [][]byte{stays, r.b, r.a} {
				tx.Add(key, 10)
			}
			return nil
		})
		r.splitOff(r.b)
		commit.release()
		c.ends(nil).ran(1)
		if r.has(caller, "10 10 10", r.a, r.b, stays); commit.seen.Load() != 2 {
			t.Errorf("%d commits, want one with operations and one without", commit.seen.Load())
		}
		r.rests(0)
	})
}

// The answer is lost, and the caller's question comes after the home has deleted the decision.
// Whatever the home still knows, the function must not run again.
func TestCallerAsksTheLastAgentLate(t *testing.T) {
	for delay, want := range map[time.Duration]error{
		3 * time.Second: nil, 2 * request.KeptDrawn: kv.ErrUnconfirmed,
	} {
		inTwoGroups(t, func(t *testing.T, r *txRig) {
			r.loseAnswer(aCommit, caller, primaryA)
			ask := r.hold(anAsk, caller, primaryA)
			c := r.transact(r.ctx, caller, r.addToBoth)
			time.Sleep(delay)
			if c.waits(); txStats(r.Node(primaryA)).Decisions > 0 {
				t.Fatal("the home still has the decision")
			}
			ask.release()
			c.ends(want).ran(1)
			r.has(caller, "10 10")
			r.rests(11 * time.Second)
		})
	}
}

// The caller gives its commit up for lost, asks, and runs again. Only then the commit arrives:
// while the home remembers the abandoned run, or when only the receipt is left. After 15 s the home
// would refuse it for the age of its ID.
func TestCommitAfterTheCallersAskIsRefused(t *testing.T) {
	for _, delay := range []time.Duration{0, 13 * time.Second} {
		inTwoGroups(t, func(t *testing.T, r *txRig) {
			late := r.delayForGood(aCommit, caller, primaryA)
			r.transact(r.ctx, caller, r.addToBoth).ends(nil).ran(2)
			time.Sleep(delay)
			late.release()
			r.rests(0)
			r.has(caller, "10 10")
		})
	}
}

func TestSnapshotHasWhatALastAgentOverwrites(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		r.set("1", r.a, r.b)
		r.snapshot(nil, func(tx *kv.ReadTx) {
			r.transact(r.ctx, caller, r.addToBoth).ends(nil)
			r.sees(tx, "1 1")
		})
		r.has(caller, "11 11")
	})
}
