//go:build heavy

package apitest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/transport"
)

// within returns a context that ends after d.
func (r *txRig) within(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(r.ctx, d)
	r.t.Cleanup(cancel)
	return ctx
}

// The request for a lock waits at the primary, or arrives there after its call has returned.
func TestCancelledCallLeavesNoLock(t *testing.T) {
	for _, late := range []bool{false, true} {
		inTwoGroups(t, func(t *testing.T, r *txRig) {
			open := make(chan struct{})
			holder := r.transact(r.ctx, primaryA, func(tx *kv.Tx, run int) error {
				if tx.Add(r.b, 0); !r.loseTwice(&tx.ReadTx, run) {
					_, _ = tx.Get(r.b)
					<-open
				}
				return nil
			})
			var held *messageFault
			ctx, cancel := context.WithCancel(r.ctx)
			c := r.transact(ctx, caller, func(tx *kv.Tx, run int) error {
				if r.loseTwice(&tx.ReadTx, run) {
					return nil
				} else if late {
					held = r.hold(aRead, caller, primaryB)
				}
				return errorOf(tx.Get(r.b))
			})
			c.waits()
			cancel()
			c.ends(context.Canceled)
			if time.Sleep(time.Millisecond); late {
				held.release()
			}
			close(open)
			holder.ends(nil).ran(3)
			r.rests(0)
		})
	}
}

func TestWritesWithShortDeadlinesBreakALock(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		for _, write := range []func(context.Context) error{
			func(ctx context.Context) error { return r.Node(replicaB).Set(ctx, r.b, nil) },
			func(ctx context.Context) error {
				return r.Node(replicaB).Transact(ctx, func(tx *kv.Tx) error {
					tx.Delete(r.b)
					return nil
				})
			},
		} {
			open, began := make(chan struct{}), time.Now()
			c := r.locking(open)
			for range 3 { // none of them has happened, and each says so
				wantOutcome(t, write(r.within(300*time.Millisecond)), context.DeadlineExceeded)
			}
			must(t, write(r.within(300*time.Millisecond)))
			if took := time.Since(began); took > conflict.LockLimit+10*time.Millisecond {
				t.Errorf("the lock has lasted %v", took)
			}
			close(open)
			c.ends(nil).ran(4)
		}
	})
}

// hotKeyRate returns how many of the calls on one key commit in a second.
func hotKeyRate(t *testing.T, callers int, impatient bool) int64 {
	var done atomic.Int64
	bubble(t, func(t *testing.T) {
		net := transport.NewNetwork(transport.WithLatency(500 * time.Microsecond))
		n := kvtest.NewGroup(t, 2, kvtest.WithNetwork(net)).Node(1)
		var wg sync.WaitGroup
		end := time.Now().Add(time.Second)
		for i := range callers {
			random := rand.New(rand.NewPCG(uint64(i), 0))
			wg.Go(func() {
				for time.Now().Before(end) {
					ctx, cancel := context.WithDeadline(t.Context(), end)
					if impatient {
						cancel()
						ctx, cancel = context.WithTimeout(t.Context(), 100*time.Millisecond)
						if random.IntN(10) == 0 {
							after := time.Duration(random.IntN(callers*2000)) * time.Microsecond
							time.AfterFunc(after, cancel)
						}
					}
					err := n.Transact(ctx, func(tx *kv.Tx) error {
						_, _ = tx.Get([]byte("hot"))
						tx.Add([]byte("hot"), 1)
						return nil
					})
					if cancel(); err == nil && time.Now().Before(end) {
						done.Add(1)
					}
				}
			})
		}
		wg.Wait()
		time.Sleep(time.Second) // for the timers
	})
	return done.Load()
}

// With 64 callers the queue is longer than the deadline.
func TestImpatientCallersCostAHotKeyLittle(t *testing.T) {
	testkit.Slow(t)
	for _, callers := range []int{16, 64} {
		patient, impatient := hotKeyRate(t, callers, false), hotKeyRate(t, callers, true)
		if t.Log(callers, "callers:", patient, "and", impatient); impatient < patient*8/10 {
			t.Fail()
		}
	}
}

// lockThen starts a transaction that writes the key own, and calls f in each run with locks.
func (r *txRig) lockThen(own []byte, f func(*kv.Tx)) *txCall {
	return r.transact(r.ctx, caller, func(tx *kv.Tx, run int) error {
		if tx.Add(own, 1); !r.loseTwice(&tx.ReadTx, run) {
			f(tx)
		}
		return nil
	})
}

func TestRunsShareTheLocksOfKeysThatTheyOnlyRead(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		open, inside := make(chan struct{}), atomic.Int32{}
		var calls []*txCall
		for _, own := range [][]byte{r.key(1, "x"), r.key(1, "y"), r.key(1, "y")} {
			calls = append(calls, r.lockThen(own, func(tx *kv.Tx) {
				_, _ = tx.GetMany([][]byte{r.b, own})
				_, _ = scanAll(&tx.ReadTx, "k/")
				inside.Add(1)
				<-open
			}))
		}
		if got := inside.Load(); got != 2 {
			t.Errorf("%d runs have their locks, want the two that write different keys", got)
		}
		close(open)
		for _, c := range calls {
			c.ends(nil).ran(3)
		}
	})
}

// readLong reads the key b, and then other keys one by one, for two seconds on a slow link.
func (r *txRig) readLong(tx *kv.Tx) {
	_, _ = tx.Get(r.b)
	for i := range 20 {
		held := r.hold(aRead, caller, primaryB)
		timer := time.AfterFunc(100*time.Millisecond, held.release)
		if _, _ = tx.Get(r.key(1, fmt.Sprint(i, "/"))); timer.Stop() {
			held.release()
		}
	}
}

func TestTimeOfReadsIsNotTheFunctions(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		long := r.lockThen(r.a, r.readLong)
		other := r.transact(r.ctx, replicaB, func(tx *kv.Tx, _ int) error {
			tx.Delete(r.b)
			return nil
		})
		long.ends(nil).ran(3)
		other.ends(nil).after(conflict.LockLimit*3/2, 2*conflict.LockLimit)

		// Plain writes do not wait that long. The call must end all the same, and say why.
		long = r.lockThen(r.a, r.readLong)
		stop := r.repeat(1, 100*time.Millisecond, func(int) error {
			return r.Node(primaryB).Set(r.ctx, r.b, nil)
		})
		long.ends(kv.ErrConflict).ran(4)
		if stop(); !strings.Contains(long.err.Error(), "GetMany") {
			t.Error(long.err)
		}
	})
}

func TestRunsThatWaitForTheHeadOfAQueueHoldOnlyThat(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		head, tail := r.key(1, "job/1"), r.key(1, "job/9")
		r.set("", head, r.key(1, "job/2"), r.key(1, "job/3"))
		waiting, goOn := context.WithTimeout(r.ctx, time.Second) // so that a failure ends too
		defer goOn()
		var calls []*txCall
		for range 3 {
			calls = append(calls, r.transact(r.ctx, caller, func(tx *kv.Tx, run int) error {
				if run <= 2 {
					tx.Delete(head)
					r.loseTwice(&tx.ReadTx, run)
					return nil
				}
				jobs, err := scanAll(&tx.ReadTx, "job/", kv.Limit(1))
				if <-waiting.Done(); err == nil {
					tx.Delete(jobs[0].Key)
				}
				return err
			}))
		}
		r.transact(r.ctx, replicaB, func(tx *kv.Tx, _ int) error {
			tx.Set(r.a, nil)
			tx.Set(tail, []byte("new"))
			return nil
		}).ends(nil).ran(1).after(0, 0)
		goOn()
		for _, c := range calls {
			c.ends(nil)
		}
		r.has(caller, "- - - new", head, r.key(1, "job/2"), r.key(1, "job/3"), tail)
	})
}

func TestCrowdOnOneKeyKeepsNoOtherCallFromWaiting(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		p := r.prepare(r.ownBoth)
		var crowd []*txCall
		for range 1000 {
			crowd = append(crowd, r.launch(func(*txCall) error {
				return r.Node(caller).Delete(r.ctx, r.b)
			}))
		}
		time.Sleep(300 * time.Millisecond)
		other, open := r.key(1, "other"), make(chan struct{})
		holder := r.lockThen(other, func(tx *kv.Tx) { _, _ = tx.Get(other); <-open })
		next := r.start(func() error { return r.Node(caller).Delete(r.ctx, other) })
		close(open)
		holder.ends(nil)
		next.ends(nil).after(0, time.Millisecond)
		p.commit()
		for _, c := range crowd {
			c.ends(nil).after(0, 310*time.Millisecond)
		}
	})
}

// The call has read nothing, so its primary knows it only as a waiter.
func TestCancelledWriteLeavesItsQueues(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		p, free := r.prepare(r.ownBoth), r.key(1, "free")
		for _, more := range [][]byte{free, r.key(0, "elsewhere")} {
			ctx, cancel := context.WithCancel(r.ctx)
			c := r.transact(ctx, replicaB, func(tx *kv.Tx, _ int) error {
				for _, key := range [][]byte{more, r.b, free} {
					tx.Set(key, nil)
				}
				return nil
			})
			cancel()
			<-c.done
			r.start(func() error {
				return r.Node(primaryB).Delete(r.ctx, free)
			}).ends(nil).after(0, 0)
		}
		p.commit()
	})
}

func TestTimeOfPeeksIsTheFunctions(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		r.Network.Delay("n2", "n3", 50*time.Millisecond)
		long := r.lockThen(r.a, func(tx *kv.Tx) {
			_, _ = tx.Get(r.b)
			for range 40 {
				_, _ = tx.Peek().Get(r.b)
			}
		})
		stop := r.repeat(1, 100*time.Millisecond, func(int) error {
			return r.Node(primaryB).Set(r.ctx, r.b, nil)
		})
		long.ends(kv.ErrConflict).ran(4)
		stop()
	})
}
