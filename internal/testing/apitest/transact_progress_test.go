//go:build heavy

package apitest

import (
	"context"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

// delay gives every link a latency. Without one, virtual time stands still while calls compete.
func (r *txRig) delay(d time.Duration) {
	for i := range r.Len() {
		for j := range i {
			r.Network.Delay(cluster.NodeID(kvtest.ID(i)), cluster.NodeID(kvtest.ID(j)), d)
		}
	}
}

// repeat calls f in some goroutines, with a pause, until stop is called. stop returns how often.
func (r *txRig) repeat(clients int, pause time.Duration, f func(i int) error) (stop func() int) {
	ctx, cancel := context.WithCancel(r.ctx)
	calls := make([]*txCall, clients)
	for client := range calls {
		calls[client] = r.launch(func(c *txCall) (err error) {
			for ; err == nil && ctx.Err() == nil; c.runs++ {
				err = f(c.runs*clients + client)
				time.Sleep(pause)
			}
			return err
		})
	}
	return func() (times int) {
		r.t.Helper()
		cancel()
		for _, c := range calls {
			times += c.ends(nil).runs
		}
		return times
	}
}

// increment reads keys, and writes each one anew.
func (r *txRig) increment(node int, keys ...[]byte) error {
	return r.Node(node).Transact(r.ctx, func(tx *kv.Tx) error {
		for _, k := range keys {
			v, _ := tx.Get(k)
			n, _ := strconv.Atoi(string(v))
			tx.Set(k, strconv.AppendInt(nil, int64(n+1), 10))
		}
		return nil
	})
}

func TestManyCallersOnOneKeyAllFinish(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		const callers = 64
		rounds := testkit.BySize(1, 1, 10)
		r.delay(time.Millisecond / 2)
		var calls []*txCall
		for i := range callers {
			keys := [][]byte{r.a, r.b, r.a}[i%2:][:2] // in both orders
			calls = append(calls, r.launch(func(*txCall) (err error) {
				for round := 0; round < rounds && err == nil; round++ {
					err = r.increment(i/2%r.Len(), keys...)
				}
				return err
			}))
		}
		time.Sleep(20 * time.Millisecond)
		plain := r.start(func() error { return errorOf(r.Node(caller).Add(r.ctx, r.b, 1000)) })
		plain.ends(nil).after(0, conflict.LockLimit+10*time.Millisecond)
		runs := uint64(0)
		for _, c := range calls {
			c.ends(nil)
		}
		for i := range r.Len() {
			runs += txStats(r.Node(i)).Calls + txStats(r.Node(i)).Retries
		}
		t.Logf("%d runs for %d calls; the plain write took %v", runs, callers*rounds, plain.took)
		r.has(caller, fmt.Sprint(callers*rounds, callers*rounds+1000))
		r.rests(0)
	})
}

func TestSetIsNotStarvedByTransactions(t *testing.T) {
	txSetup{groups: 1}.run(t, func(t *testing.T, r *txRig) {
		r.delay(time.Millisecond)
		stop := r.repeat(16, 0, func(i int) error { return r.increment(i%2, r.a) })
		for i := range 4 {
			time.Sleep(20 * time.Millisecond)
			set := func() error { return r.Node(i%2).Set(r.ctx, r.a, []byte("0")) }
			r.start(set).ends(nil).after(0, 100*time.Millisecond)
		}
		stop()
	})
}

func TestDistantCallerIsNotStarved(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		const away = 50 * time.Millisecond
		r.Network.Delay("n2", "n3", away)
		stop := r.repeat(2, away/10, func(int) error { return r.increment(primaryB, r.b) })
		for _, keys := range [][][]byte{{r.b}, {r.a, r.b}} {
			c := r.start(func() error { return r.increment(caller, keys...) })
			c.ends(nil).after(0, 20*away)
		}
		r.has(caller, fmt.Sprint(1, stop()+2))
	})
}

func TestLongScanAmongWritersFinishes(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		const count = 1200
		must(t, r.Node(caller).Transact(r.ctx, func(tx *kv.Tx) error {
			for i := range count {
				tx.Set(key("row", i), nil)
			}
			return nil
		}))
		r.delay(time.Millisecond)
		stop := r.repeat(4, time.Millisecond, func(i int) error {
			return r.Node(i%r.Len()).Set(r.ctx, key("row", i*397%count), nil)
		})
		for name, call := range readCalls(r.ctx, r.Node(caller)) {
			runs := 0
			r.start(func() error {
				return call(func(tx *kv.ReadTx) error {
					runs++
					items, err := scanAll(tx, "row")
					if err == nil && len(items) != count {
						return fmt.Errorf("%d keys", len(items))
					}
					if runs == 1 {
						time.Sleep(10 * time.Millisecond) // so that a write surely comes between
					}
					return err
				})
			}).ends(nil).after(0, 500*time.Millisecond)
			if (runs == 1) != (name == "Snapshot") {
				t.Errorf("%s: %d runs", name, runs)
			}
		}
		stop()
	})
}

func TestHeadOfABusyQueueCanBeRead(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		r.delay(time.Millisecond)
		stop := r.repeat(2, time.Millisecond, func(i int) error {
			return r.Node(primaryA).Set(r.ctx, key("queue", i), nil)
		})
		time.Sleep(200 * time.Millisecond)
		for range 5 {
			r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
				head, err := scanAll(&tx.ReadTx, "queue", kv.Limit(1))
				for _, it := range head {
					tx.Delete(it.Key)
				}
				return err
			}).ends(nil).ran(1)
		}
		gives(t, stop()-5, nil)(r.Node(caller).Count(r.ctx, nil))
	})
}

func TestCommitGetsPastWritesThatWait(t *testing.T) {
	txSetup{}.withoutLastAgent(t, func(t *testing.T, r *txRig) {
		const writes = 1000
		p := r.prepare(r.addToBoth)
		var calls []*txCall
		for range writes {
			calls = append(calls, r.launch(func(*txCall) error {
				return errorOf(r.Node(caller).Add(r.ctx, r.a, 1))
			}))
		}
		time.Sleep(10 * time.Millisecond)
		calls[0].waits()
		p.commit()
		p.after(0, 20*time.Millisecond)
		for _, c := range calls {
			c.ends(nil)
		}
		r.has(caller, fmt.Sprint(10+writes, 10))
		r.rests(0)
	})
}

func TestSlowPreparesAreNotAborted(t *testing.T) {
	for _, step := range []commitStep{homePrepare, otherPrepare} {
		step.run(t, func(t *testing.T, r *txRig) {
			held := r.hold(step.kind, caller, step.to)
			c := r.transact(r.ctx, caller, r.addToBoth)
			time.Sleep(3 * time.Second)
			held.release()
			c.ends(nil).ran(1)
			r.has(caller, "10 10")
		})
	}
	t.Run("both wait for replicas", func(t *testing.T) {
		txSetup{options: func(_ int, o *kv.Options) { o.LinkTimeout = 10 * time.Second }}.run(t,
			func(t *testing.T, r *txRig) {
				r.Network.Delay("n1", "n2", 1500*time.Millisecond)
				r.Network.Delay("n3", "n4", 1500*time.Millisecond)
				c := r.transact(r.ctx, primaryB, r.addToBoth)
				c.ends(nil).ran(1).after(9*time.Second, 10*time.Second)
				r.has(primaryB, "10 10")
			})
	})
}

func TestSlowFunctionFailsAfterLosingItsLocksTwice(t *testing.T) {
	txSetup{groups: 1}.run(t, func(t *testing.T, r *txRig) {
		stop := r.repeat(1, 100*time.Millisecond, func(int) error {
			return r.Node(primaryA).Set(r.ctx, r.b, nil)
		})
		r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			_, _ = tx.Get(r.b)
			time.Sleep(2 * conflict.LockLimit)
			tx.Add(r.a, 1)
			return nil
		}).ends(kv.ErrConflict).ran(4)
		stop()
		r.has(caller, "-", r.a)
		r.rests(0)
	})
}

func TestFailingCutsStallWritesLittle(t *testing.T) {
	// With a tag, the cut is of one group, which serves. It waits for the intent there.
	for _, tagged := range []bool{false, true} {
		inTwoGroups(t, func(t *testing.T, r *txRig) {
			tag := "{" + string(r.b) + "}"
			r.b = []byte(tag + "stuck")
			p := r.prepare(r.addToBoth)
			r.Kill(primaryA)
			r.Kill(caller)
			<-p.done
			n, stalled, prefix := r.Node(primaryB), time.Duration(0), []byte(tag)
			want := kv.ErrBusy
			if !tagged {
				prefix, want = nil, kv.ErrNoOwner
			}
			stop := r.repeat(1, 10*time.Millisecond, func(int) error {
				defer func(began time.Time) { stalled += time.Since(began) }(time.Now())
				return n.Set(r.ctx, []byte(tag+"free"), nil)
			})
			took := r.start(func() error {
				return n.Snapshot(r.ctx, prefix, func(*kv.ReadTx) error { return errPlanned })
			}).ends(want).took
			if stop(); stalled > took/10 {
				t.Errorf("with prefix %q, writes have waited for %v of %v", prefix, stalled, took)
			}
		})
	}
}
