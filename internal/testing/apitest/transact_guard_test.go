//go:build heavy

package apitest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvlock"
)

// lockIn acquires a lock whose key is in a group.
func (r *txRig) lockIn(group int, ttl time.Duration) (l *kvlock.Lock, name string) {
	r.t.Helper()
	name = "{" + string(r.key(group, "lock")) + "}"
	l, err := kvlock.Acquire(r.ctx, r.Node(primaryA), name, ttl)
	must(r.t, err)
	r.t.Cleanup(func() { _ = l.Release(r.ctx) })
	return l, name
}

func (r *txRig) guarded(l *kvlock.Lock, keys ...[]byte) func(*kv.Tx, int) error {
	return func(tx *kv.Tx, _ int) error {
		l.GuardTx(tx)
		for _, key := range keys {
			tx.Add(key, 10)
		}
		return nil
	}
}

func TestGuardedTransactionNeedsItsLock(t *testing.T) {
	inBothCommits(t, func(t *testing.T, r *txRig) {
		for group := range 2 {
			l, name := r.lockIn(group, time.Minute)
			sets := [][][]byte{{r.a}, {r.b}, {r.a, r.b}, nil}
			for _, keys := range sets {
				r.transact(r.ctx, caller, r.guarded(l, keys...)).ends(nil).ran(1)
			}
			must(t, l.Release(r.ctx))
			for _, keys := range sets {
				c := r.transact(r.ctx, caller,
					r.guarded(l, keys...)).ends(kv.ErrConflict).ran(min(len(keys)+1, 2))
				if e, ok := errors.AsType[*kv.ConflictError](c.err); !ok ||
					!strings.Contains(string(e.Key), name) {
					t.Errorf("the error does not name the lock: %v", c.err)
				}
			}
		}
		r.has(caller, "40 40")
		r.rests(0)
	})
}

// The transaction is committed, but one group does not show it yet. The caller may die then.
func TestNextHolderSeesGuardedWrites(t *testing.T) {
	for _, c := range []struct{ dies, sameSlot bool }{{}, {dies: true}, {sameSlot: true}} {
		inBothCommits(t, func(t *testing.T, r *txRig) {
			l, name := r.lockIn(0, time.Minute)
			if c.sameSlot { // the commit resolves a write in the slot of the guard
				r.a = []byte(name + "a")
			}
			resolves := []*messageFault{r.hold(aResolve, caller, primaryB),
				r.hold(aResolve, primaryA, primaryB), r.hold(anAsk, primaryB, primaryA)}
			call := r.transact(r.ctx, caller, r.guarded(l, r.a, r.b))
			if r.has(primaryA, "10 -"); c.dies {
				r.Kill(caller)
			}
			released := r.start(func() error { return l.Release(r.ctx) })
			next := r.start(func() error {
				l, err := kvlock.Acquire(r.ctx, r.Node(primaryB), name, time.Minute)
				if err != nil {
					return err
				}
				if got := shown(r.Node(primaryB).GetMany(r.ctx,
					[][]byte{r.a, r.b})); got != "10 10" {
					t.Errorf("the next holder finds %q", got)
				}
				return l.Release(r.ctx)
			})
			time.Sleep(3 * time.Second)
			for _, held := range resolves {
				held.release()
			}
			<-call.done
			released.ends(nil)
			next.ends(nil).after(3*time.Second, 7*time.Second)
		})
	}
}

func TestGuardsHoldUpNeitherRenewalsNorEachOther(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		l, _ := r.lockIn(1, time.Second)
		p := r.prepare(r.guarded(l, r.a, r.b))
		r.transact(r.ctx, replicaB, r.guarded(l, r.a, r.b)).ends(nil).after(0, 0)
		var b kv.Batch
		l.Guard(&b)
		r.start(func() error {
			return errorOf(r.Node(replicaB).Write(r.ctx, &b))
		}).ends(nil).after(0, 0)
		time.Sleep(3 * time.Second)
		p.commit()
		must(t, context.Cause(l.Context()))
		r.has(caller, "20 20")
	})
}

func TestErrorOfAGuardedBatchNamesItsLock(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		l, name := r.lockIn(0, time.Minute)
		var b kv.Batch
		l.Guard(&b)
		b.Set(r.b, nil)
		_, err := r.Node(caller).Write(r.ctx, &b)
		if wantOutcome(t, err, kv.ErrCrossGroup); !strings.Contains(err.Error(), name) ||
			!strings.Contains(err.Error(), "GuardTx") {
			t.Error(err)
		}
	})
}

// a and b always hold the same. They change after the first run has read a.
func TestGuardFitsTheReadsOfItsRun(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		for _, writes := range []bool{false, true} {
			for _, fromRead := range []bool{false, true} {
				r.set("old", r.a, r.b)
				r.transact(r.ctx, caller, func(tx *kv.Tx, run int) error {
					value, _ := tx.Get(r.a)
					if run == 1 {
						r.set("new", r.a, r.b)
					}
					if !fromRead {
						value = []byte("new")
					}
					if tx.Guard(r.b, value); writes {
						tx.Set(r.key(0, "out"), value)
					}
					return nil
				}).ends(nil).ran(2)
			}
		}
	})
}
