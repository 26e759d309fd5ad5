//go:build heavy

package apitest

import (
	"context"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/replica"
)

// commitStep is a message of a commit in two phases.
type commitStep struct {
	name string
	kind txMessage
	to   int
}

var (
	homePrepare  = commitStep{"prepare at the home", aPrepare, primaryA}
	otherPrepare = commitStep{"other prepare", aPrepare, primaryB}
	commitAtHome = commitStep{"commit", aCommit, primaryA}
	otherResolve = commitStep{"resolve", aResolve, primaryB}
	forgetAtHome = commitStep{"forget", aForget, primaryA}
)

func (s commitStep) run(t *testing.T, f func(*testing.T, *txRig)) {
	t.Run(s.name, func(t *testing.T) {
		switch {
		case s == homePrepare:
			txSetup{}.withoutLastAgent(t, func(t *testing.T, r *txRig) { f(t, r) })
		case s.kind == aWrite:
			inTwoGroups(t, func(t *testing.T, r *txRig) { f(t, r) })
		default:
			inBothCommits(t, func(t *testing.T, r *txRig) { f(t, r) })
		}
	})
}

func TestPrimariesFinishForADeadCaller(t *testing.T) {
	for step, want := range map[commitStep]string{homePrepare: "- -", otherPrepare: "- -",
		commitAtHome: "- -", otherResolve: "10 10", forgetAtHome: "10 10"} {
		step.run(t, func(t *testing.T, r *txRig) {
			r.hold(step.kind, caller, step.to)
			c := r.transact(r.ctx, caller, r.addToBoth)
			time.Sleep(100 * time.Millisecond)
			r.Kill(caller)
			<-c.done
			strict := r.start(func() error {
				got := shown(r.Node(replicaB).GetMany(r.ctx, [][]byte{r.a, r.b}, kv.Linearizable()))
				if got != want {
					t.Errorf("the keys hold %q, want %q", got, want)
				}
				return nil
			})
			strict.ends(nil).after(0, 3*time.Second)
			r.rests(11 * time.Second)
			r.has(primaryA, want)
		})
	}
}

func TestLostAnswerDoesNotRepeatATransaction(t *testing.T) {
	for step, runs := range map[commitStep]int{homePrepare: 2, otherPrepare: 2, commitAtHome: 1,
		otherResolve: 1} {
		step.run(t, func(t *testing.T, r *txRig) {
			lost := r.loseAnswer(step.kind, caller, step.to)
			r.transact(r.ctx, caller, r.addToBoth).ends(nil).ran(runs)
			once := step == commitAtHome && !r.allPrepare // the caller asks instead
			if r.has(caller, "10 10"); (lost.seen.Load() == 1) != once {
				t.Errorf("the message was sent %d times", lost.seen.Load())
			}
			r.rests(0)
		})
	}
	t.Run("one group", func(t *testing.T) {
		txSetup{groups: 1}.run(t, func(t *testing.T, r *txRig) {
			r.loseAnswer(aWrite, caller, primaryA)
			r.transact(r.ctx, caller, func(tx *kv.Tx, run int) error {
				_, _ = tx.Get(r.a)
				return r.addToBoth(tx, run)
			}).ends(nil).ran(1)
			r.has(caller, "10 10")
			r.rests(0)
		})
	})
}

// The message arrives after the call has returned. The error must still be true then.
func TestContextEndsDuringACommit(t *testing.T) {
	for step, want := range map[commitStep]struct {
		err error
		has string
	}{
		homePrepare: {context.Canceled, "- -"}, otherPrepare: {context.Canceled, "- -"},
		commitAtHome: {kv.ErrUnconfirmed, "- -"}, otherResolve: {kv.ErrUnconfirmed, "10 10"},
	} {
		step.run(t, func(t *testing.T, r *txRig) {
			ctx, cancel := context.WithCancel(r.ctx)
			held := r.hold(step.kind, caller, step.to)
			c := r.transact(ctx, caller, r.addToBoth)
			cancel()
			c.ends(want.err).after(0, time.Millisecond)
			time.Sleep(time.Millisecond)
			held.release()
			r.rests(0)
			r.has(caller, want.has)
		})
	}
}

func TestLateCommitFindsTheAbort(t *testing.T) {
	inBothCommits(t, func(t *testing.T, r *txRig) {
		ctx, cancel := context.WithCancel(r.ctx)
		commit := r.hold(aCommit, caller, primaryA)
		c := r.transact(ctx, caller, r.addToBoth)
		cancel()
		c.ends(kv.ErrUnconfirmed)
		time.Sleep(3 * time.Second)
		r.wantIntents(primaryA, 0)
		r.wantIntents(primaryB, 0)
		before := r.Node(primaryA).Status().LSN
		commit.release()
		r.rests(0)
		if r.has(caller, "- -"); r.Node(primaryA).Status().LSN != before {
			t.Error("the home has appended the commit")
		}
	})
}

func TestOlderCallAbortsAnIntent(t *testing.T) {
	inBothCommits(t, func(t *testing.T, r *txRig) {
		open := make(chan struct{})
		older := r.transact(r.ctx, replicaB, func(tx *kv.Tx, _ int) error {
			<-open
			tx.Set(r.b, []byte("1"))
			return nil
		})
		younger := r.prepare(r.addToBoth)
		close(open)
		older.ends(nil).ran(1).after(0, 10*time.Millisecond)
		// A home that has prepared still has its intent. The commit must find the refusal there.
		r.wantIntents(primaryA, r.homeIntents())
		younger.held.release()
		younger.ends(nil).ran(2)
		r.has(caller, "10 11")
		r.rests(0)
	})
}

// Each has prepared the key that the other one waits for.
func TestCrossedPreparesDoNotDeadlock(t *testing.T) {
	txSetup{}.withoutLastAgent(t, func(t *testing.T, r *txRig) {
		toB, toA := r.hold(aPrepare, caller, primaryB), r.hold(aPrepare, replicaB, primaryA)
		older := r.transact(r.ctx, caller, r.ownBoth)
		younger := r.transact(r.ctx, replicaB, r.ownBoth)
		toA.release()
		toB.release()
		older.ends(nil).ran(1).after(0, 100*time.Millisecond)
		younger.ends(nil).ran(2).after(0, 100*time.Millisecond)
		r.has(caller, "20 20")
		r.rests(0)
	})
}

func TestSplitDividesAMessage(t *testing.T) {
	for _, step := range []commitStep{otherPrepare, otherResolve} {
		step.run(t, func(t *testing.T, r *txRig) {
			stays, held := r.key(1, "stays"), r.hold(step.kind, caller, step.to)
			c := r.transact(r.ctx, caller, func(tx *kv.Tx, run int) error {
				_ = r.addToBoth(tx, run)
				tx.Add(stays, 10)
				return nil
			})
			r.splitOff(r.b)
			held.release()
			if c.ends(nil); !r.allPrepare { // otherwise the split may break a read
				c.ran(1)
			}
			r.has(caller, "10 10 10", r.a, r.b, stays)
			r.rests(0)
		})
	}
	commitStep{"commit in one group", aWrite, primaryB}.run(t, func(t *testing.T, r *txRig) {
		stays, held := r.key(1, "stays"), r.hold(aWrite, caller, primaryB)
		c := r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			tx.Add(stays, 10)
			tx.Add(r.b, 10)
			return nil
		})
		r.splitOff(r.b)
		held.release()
		c.ends(nil)
		r.has(caller, "10 10", r.b, stays)
		r.rests(0)
	})
}

// The participant hears nothing for longer than receipts are kept, and the home fails over.
func TestDecisionOutlastsItsReceiptAndItsPrimary(t *testing.T) {
	inBothCommits(t, func(t *testing.T, r *txRig) {
		ctx, cancel := context.WithCancel(r.ctx)
		r.hold(aResolve, caller, primaryB)
		r.hold(aResolve, primaryA, primaryB)
		r.hold(anAsk, primaryB, primaryA)
		c := r.transact(ctx, caller, r.addToBoth)
		cancel()
		c.ends(kv.ErrUnconfirmed)
		time.Sleep(2 * request.KeptDrawn)
		r.has(caller, "10 -")
		r.Kill(primaryA)
		r.WaitState(caller, replica.Primary)
		time.Sleep(2 * time.Second)
		r.has(caller, "10 10")
		if s := txStats(r.Node(caller)); s.Decisions != 1 {
			t.Fatalf("the new home has %+v, before any resolve of its own was answered", s)
		}
	})
}

func TestCommitGoesOnAtTheNextHome(t *testing.T) {
	inBothCommits(t, func(t *testing.T, r *txRig) {
		r.hold(aCommit, replicaB, primaryA)
		c := r.transact(r.ctx, replicaB, r.addToBoth)
		r.Kill(primaryA)
		c.ends(nil)
		r.has(replicaB, "10 10")
		r.rests(11 * time.Second)
	})
}

// Until the replica has the commit, a failover could undo it. So nobody may act on it.
func TestCommitWaitsForItsReplica(t *testing.T) {
	inBothCommits(t, func(t *testing.T, r *txRig) {
		commit := r.hold(aCommit, replicaB, primaryA)
		c := r.transact(r.ctx, replicaB, r.addToBoth)
		r.Network.Stall("n1", "n2")
		commit.release()
		time.Sleep(2 * time.Second) // the participant asks, and the home finishes old decisions
		c.waits()
		r.has(replicaB, "-", r.b)
		r.Network.Heal()
		c.ends(nil).ran(1)
		r.has(replicaB, "10 10")
	})
}

func TestIntentsAndDecisionsSurviveOnDisk(t *testing.T) {
	testkit.Slow(t)
	txSetup{disk: true}.inBothCommits(t, func(t *testing.T, r *txRig) {
		resolve := r.hold(aResolve, caller, primaryB)
		c := r.transact(r.ctx, caller, r.addToBoth)
		r.wantIntents(primaryB, 1)
		for _, i := range []int{caller, replicaB, primaryA, primaryB} {
			r.Kill(i)
		}
		c.ends(kv.ErrUnconfirmed)
		resolve.release()
		for i := range r.Len() {
			r.Restart(i)
		}
		r.rests(3 * time.Second)
		r.has(caller, "10 10")
	})
}
