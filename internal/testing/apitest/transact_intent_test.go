//go:build heavy

package apitest

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// prepared is a transaction with intents in both groups, whose commit is held up.
type prepared struct {
	*txCall
	held *messageFault
}

func (r *txRig) prepare(f func(*kv.Tx, int) error) prepared {
	r.t.Helper()
	held := r.hold(aCommit, caller, primaryA)
	c := r.transact(r.ctx, caller, f)
	c.waits()
	if held.seen.Load() != 1 {
		r.t.Fatal("the transaction has not come as far as its commit")
	}
	return prepared{c, held}
}

// commit lets the transaction go on, and checks that its first run commits.
func (p prepared) commit() {
	p.t.Helper()
	p.held.release()
	p.ends(nil).ran(1)
}

func TestDefaultReadsPassAnIntent(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		var v kv.Version
		must(t, r.Node(caller).Set(r.ctx, r.b, []byte("1"), kv.WriteVersion(&v)))
		p, began := r.prepare(r.addToBoth), time.Now()
		for i := range r.Len() {
			n := r.Node(i)
			for _, opts := range [][]kv.ReadOption{nil, {kv.Stale(time.Minute)}, {kv.AtLeast(v)}} {
				if got, err := n.Get(r.ctx, r.b, opts...); string(got) != "1" {
					t.Fatalf("node %d reads %q: %v", i, got, err)
				}
			}
			r.has(i, "- 1")
			gives(t, 1, nil)(n.Count(r.ctx, nil, kv.Sorted()))
		}
		// A Linearizable read waits only for intents on its own keys.
		n, other := r.Node(caller), r.key(1, "other")
		wantOutcome(t, errorOf(n.Get(r.ctx, other, kv.Linearizable())), kv.ErrNotFound)
		gives(t, 0, nil)(existing(n.GetMany(r.ctx, [][]byte{other}, kv.Linearizable())))
		gives(t, 0, nil)(n.Count(r.ctx, other, kv.Linearizable()))
		if r.set("1", other); time.Since(began) > 0 {
			t.Errorf("the requests have waited for %v", time.Since(began))
		}
		p.commit()
	})
}

// strictReads return an error unless they find that the key holds 10.
func strictReads(r *txRig, n *kv.Node, key []byte) []func() error {
	strict := kv.Linearizable()
	is := func(got string) error {
		if got != "10" {
			return fmt.Errorf("it finds %q", got)
		}
		return nil
	}
	scan := func(opts ...kv.ScanOption) (items []kv.Item, _ error) {
		for it, err := range n.Scan(r.ctx, key, opts...) {
			if items = append(items, it); err != nil {
				return nil, err
			}
		}
		return items, nil
	}
	reads := []func() error{
		func() error {
			it, err := n.Lookup(r.ctx, key, strict)
			return is(shown([]kv.Item{it}, err))
		},
		func() error { return is(shown(n.GetMany(r.ctx, [][]byte{key}, strict))) },
		func() error { return is(shown(scan(strict))) },
		func() error { return is(shown(scan(strict, kv.Sorted()))) },
		func() error {
			count, err := n.Count(r.ctx, key, strict)
			return errors.Join(err, is(fmt.Sprint(10*count)))
		},
	}
	for _, call := range readCalls(r.ctx, n) {
		reads = append(reads, func() error {
			return call(func(tx *kv.ReadTx) error { return is(shown(tx.GetMany([][]byte{key}))) })
		}, func() error {
			return call(func(tx *kv.ReadTx) error { return is(shown(scanAll(tx, string(key)))) })
		})
	}
	return reads
}

// The home shows its part already, so a strict read must not miss the other part.
func TestStrictReadsWaitForAnIntent(t *testing.T) {
	inBothCommits(t, func(t *testing.T, r *txRig) {
		resolve := r.hold(aResolve, caller, primaryB)
		c := r.transact(r.ctx, caller, r.addToBoth)
		r.has(caller, "10 -")
		var calls []*txCall
		for _, node := range []int{primaryB, replicaB} {
			for _, read := range strictReads(r, r.Node(node), r.b) {
				calls = append(calls, r.start(read))
			}
		}
		for _, c := range append(calls, c) {
			c.waits()
		}
		resolve.release()
		for _, c := range append(calls, c) {
			c.ends(nil).after(0, 100*time.Millisecond)
		}
		r.rests(0)
	})
}

func TestWritesWaitForAnIntent(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		waitsFor := func(f func(*kv.Tx, int) error, w laterWrite) {
			t.Helper()
			r.set("1", r.b)
			p := r.prepare(f)
			c := r.start(w.do)
			c.waits()
			p.commit()
			c.ends(w.want).after(0, 10*time.Millisecond)
			r.has(caller, w.leaves, r.b)
		}
		for _, node := range []int{primaryB, caller} {
			writes := writesAfterAnIntent(r, r.Node(node))
			for i, w := range writes {
				if waitsFor(r.ownBoth, w); i < len(writes)-1 { // the last one is an addition too
					waitsFor(r.addToBoth, w)
				}
			}
		}
		r.rests(0)
	})
}

type laterWrite struct {
	do     func() error
	want   error
	leaves string
}

// writesAfterAnIntent are writes to the key b, which holds 1 and is about to hold 11.
func writesAfterAnIntent(r *txRig, n *kv.Node) []laterWrite {
	old, two := []byte("1"), []byte("2")
	var require kv.Batch
	require.RequireValue(r.b, old)
	require.Set(r.key(1, "other"), two)
	return []laterWrite{
		{func() error { return n.Set(r.ctx, r.b, two) }, nil, "2"},
		// The goroutine that reads the stream would carry this one out itself.
		{func() error { return n.Set(r.ctx, r.b, two, kv.AckLocal()) }, nil, "2"},
		{func() error { return n.Set(r.ctx, r.b, two, kv.Once(kv.NewRequestID())) }, nil, "2"},
		{func() error { return n.Delete(r.ctx, r.b) }, nil, "-"},
		{func() error { return errorOf(n.DeletePrefix(r.ctx, r.b)) }, nil, "-"},
		{func() error { return errorOf(n.Add(r.ctx, r.b, 1)) }, nil, "12"},
		{func() error { return n.Expire(r.ctx, r.b, time.Hour) }, nil, "11"},
		{func() error { return n.CompareAndSet(r.ctx, r.b, old, two) }, kv.ErrConflict, "11"},
		{func() error { return errorOf(n.Write(r.ctx, &require)) }, kv.ErrConflict, "11"},
		{func() error {
			return n.Transact(r.ctx, func(tx *kv.Tx) error { tx.Add(r.b, 2); return nil })
		}, nil, "13"},
	}
}

func TestDeleteOfAnAbsentKeyHoldsIt(t *testing.T) {
	inBothCommits(t, func(t *testing.T, r *txRig) {
		w := listen(t, r.Node(primaryB), "", kv.Now)
		p := r.prepare(func(tx *kv.Tx, _ int) error {
			tx.Set(r.a, []byte("1"))
			tx.Delete(r.b)
			return nil
		})
		c := r.start(func() error { return r.Node(primaryB).Set(r.ctx, r.b, []byte("2")) })
		c.waits()
		p.commit()
		c.ends(nil)
		r.has(caller, "1 2")
		synctest.Wait()
		w.has(string(r.b)) // the Set, and no deletion
	})
}

func TestWaitForAnIntentEndsAfterPatience(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		p := r.prepare(r.addToBoth)
		var calls []*txCall
		for _, n := range []*kv.Node{r.Node(primaryB), r.Node(replicaB)} {
			calls = append(calls,
				r.start(func() error { return n.Set(r.ctx, r.b, []byte("2")) }),
				r.start(func() error { return errorOf(n.Get(r.ctx, r.b, kv.Linearizable())) }),
				r.start(func() error {
					return n.ReadTransact(r.ctx, func(tx *kv.ReadTx) error {
						return errorOf(tx.Get(r.b))
					})
				}))
		}
		for _, c := range calls {
			c.ends(kv.ErrNoOwner).after(5*time.Second, 6*time.Second)
		}
		s := txStats(r.Node(primaryB))
		if s.Oldest < 5*time.Second || s.OldestHome != cluster.KeySlot(r.a) {
			t.Errorf("the stats do not show the intent: %+v", s)
		}
		p.commit()
		r.has(caller, "10 10")
		r.rests(0)
	})
}

func TestExpiryPassesOverAnIntent(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		n, other := r.Node(primaryB), r.key(1, "other")
		must(t, n.Set(r.ctx, r.b, []byte("1"), kv.TTL(time.Second)))
		must(t, n.Set(r.ctx, other, []byte("1"), kv.TTL(2*time.Second)))
		p := r.prepare(func(tx *kv.Tx, _ int) error {
			tx.Set(r.a, []byte("2"))
			tx.Set(r.b, []byte("2"))
			return nil
		})
		w := listen(t, n, "", kv.Now)
		time.Sleep(3 * time.Second)
		w.has(string(other))
		r.has(caller, "1", r.b)
		gives(t, 1, nil)(n.Count(r.ctx, r.b))
		p.commit()
		time.Sleep(time.Second)
		w.has(string(r.b))
		r.has(caller, "2 2")
	})
}

func limitedTo(bytes int64) txSetup {
	return txSetup{options: func(_ int, o *kv.Options) { o.MaxMemory = bytes }}
}

// flood fills the second group, so that it evicts all that it may, and then makes room again.
func (r *txRig) flood() {
	r.t.Helper()
	r.fillUp(1)
	time.Sleep(500 * time.Millisecond)
	must(r.t, errorOf(r.Node(primaryB).DeletePrefix(r.ctx, []byte("fill"))))
}

func (r *txRig) fillUp(group int) {
	r.t.Helper()
	var err error
	for i := 0; err == nil; i++ {
		key := r.key(group, fmt.Sprint("fill", i, "-"))
		err = r.Node(2*group).Set(r.ctx, key, make([]byte, 16<<10))
	}
	wantOutcome(r.t, err, kv.ErrFull)
}

func TestEvictionPassesOverAnIntent(t *testing.T) {
	limitedTo(cacheLimit).run(t, func(t *testing.T, r *txRig) {
		other := r.key(1, "other")
		for _, k := range [][]byte{other, r.b} {
			must(t, r.Node(primaryB).Set(r.ctx, k, []byte("1"), kv.Evictable()))
		}
		p := r.prepare(r.addToBoth)
		r.flood()
		r.has(caller, "1 -", r.b, other)
		p.commit()
		r.has(caller, "10 11")
	})
}

func TestCacheTakesWritesBesideAnIntent(t *testing.T) {
	limitedTo(cacheLimit).run(t, func(t *testing.T, r *txRig) {
		n, large := r.Node(primaryB), make([]byte, cacheLimit/4)
		must(t, n.Set(r.ctx, r.b, large, kv.Evictable()))
		p := r.prepare(func(tx *kv.Tx, _ int) error {
			tx.Delete(r.a)
			tx.Delete(r.b)
			return nil
		})
		began := time.Now()
		for i := range 3 * cacheLimit / (16 << 10) {
			must(t, n.Set(r.ctx, r.key(1, fmt.Sprint(i, "-")), large[:16<<10], kv.Evictable()))
		}
		if r.has(caller, string(large), r.b); time.Since(began) > time.Second {
			t.Errorf("the writes took %v", time.Since(began))
		}
		p.commit()
	})
}

func TestResolveIgnoresMaxMemory(t *testing.T) {
	limitedTo(cacheLimit).withoutLastAgent(t, func(t *testing.T, r *txRig) {
		large := make([]byte, 100<<10)
		write := func(tx *kv.Tx, _ int) error {
			tx.Set(r.a, large)
			tx.Set(r.b, large)
			return nil
		}
		p := r.prepare(write)
		r.fillUp(0)
		r.fillUp(1)
		p.commit()
		r.has(caller, string(large)+" "+string(large))
		// A prepare is refused, and nothing of its transaction stays.
		must(t, r.Node(caller).Delete(r.ctx, r.a))
		large = large[:50<<10]
		r.transact(r.ctx, caller, write).ends(kv.ErrFull).ran(1)
		r.has(caller, "-", r.a)
		r.rests(0)
	})
}

func TestWatchShowsAResolveAsOneBatch(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		gone := r.key(1, "k/gone")
		r.set("1", r.b, gone)
		time.Sleep(time.Second) // until the replica has heard of the commit point
		w := listen(t, r.Node(replicaB), "", kv.Now)
		p := r.prepare(func(tx *kv.Tx, run int) error {
			_ = r.addToBoth(tx, run)
			tx.Delete(gone)
			return nil
		})
		f, began := newTap(t, r.Node(caller).Follow(r.ctx, nil)), time.Now()
		if f.until("complete"); time.Since(began) > time.Second || f.copy[string(r.b)] != "1" {
			t.Fatalf("after %v Follow has %v", time.Since(began), f.copy)
		}
		w.has()
		p.commit()
		for range 3 {
			f.take()
		}
		f.holds(r.Node(caller))
		r.rests(3 * time.Second)
		events, err := w.take()
		if err != nil || len(events) != 2 || events[0].Version != events[1].Version {
			t.Fatalf("the watch has %+v: %v", events, err)
		}
	})
}

func TestBackupLeavesOutAnIntent(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		r.set("1", r.b)
		p := r.prepare(r.addToBoth)
		full, since := backup(t, r.Node(primaryB), kv.Version{})
		p.commit()
		increment, _ := backup(t, r.Node(primaryB), since)
		n := standalone(t)
		for i, want := range []string{"- 1", "- 11"} {
			restore(t, n, [][]byte{full, increment}[:i+1]...)
			got := shown(n.GetMany(r.ctx, [][]byte{r.a, r.b}))
			if got != want || txStats(n).Intents > 0 {
				t.Fatalf("restored: %q, want %q; %+v", got, want, txStats(n))
			}
		}
	})
}

// primaryChanges give the slot of the key b a new beginning, and return the node that serves it.
func primaryChanges() map[string]func(*txRig) int {
	return map[string]func(*txRig) int{
		"hand-over": func(r *txRig) int {
			must(r.t, r.Node(primaryB).HandOver(r.ctx, kvtest.ID(replicaB)))
			return replicaB
		},
		"failover": func(r *txRig) int {
			r.Kill(primaryB)
			r.WaitState(replicaB, replica.Primary)
			return replicaB
		},
		"split": func(r *txRig) int {
			r.splitOff(r.b)
			return replicaB
		},
		"AssignSlots": func(r *txRig) int {
			slots := cluster.KeySlot(r.b).Shard().Slots()
			must(r.t, r.Node(primaryB).ReleaseSlots(r.ctx, slots))
			must(r.t, errorOf(r.Node(primaryB).AssignSlots(r.ctx, slots)))
			return primaryB
		},
	}
}

// splitOff gives the shard of a key of the second group to that group's replica.
func (r *txRig) splitOff(key []byte) {
	r.t.Helper()
	slots := cluster.KeySlot(key).Shard().Slots()
	must(r.t, errorOf(r.Node(primaryB).Split(r.ctx, slots, []string{kvtest.ID(replicaB)})))
}

func TestIntentOutlastsItsPrimary(t *testing.T) {
	for name, change := range primaryChanges() {
		t.Run(name, func(t *testing.T) {
			inBothCommits(t, func(t *testing.T, r *txRig) {
				stays := r.key(1, "stays")
				p := r.prepare(func(tx *kv.Tx, run int) error {
					_ = r.addToBoth(tx, run)
					tx.Add(stays, 10)
					return nil
				})
				next := change(r)
				c := r.start(func() error { return errorOf(r.Node(next).Add(r.ctx, r.b, 1)) })
				c.waits()
				if name == "split" {
					r.wantIntents(primaryB, 1)
					r.wantIntents(replicaB, 1)
				}
				p.commit()
				c.ends(nil)
				r.has(caller, "10 11 10", r.a, r.b, stays)
				r.rests(0)
			})
		})
	}
}

func TestTransactionNeedsMinInSync(t *testing.T) {
	txSetup{options: func(_ int, o *kv.Options) { o.MinInSync = 2 }}.inBothCommits(t,
		func(t *testing.T, r *txRig) {
			p := r.prepare(r.addToBoth)
			r.Kill(replicaB)
			time.Sleep(3 * time.Second)
			p.held.release()
			time.Sleep(time.Second)
			p.waits() // the resolve has too few copies
			other := r.key(0, "other")
			r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
				tx.Set(other, nil)
				tx.Set(r.key(1, "other"), nil)
				return nil
			}).ends(kv.ErrNotEnoughReplicas).ran(1)
			r.Restart(replicaB)
			p.ends(nil).ran(1)
			r.has(caller, "10 10 -", r.a, r.b, other)
			r.rests(2 * time.Second)
		})
}

func TestTransactionOfACallerWithAWrongClock(t *testing.T) {
	for _, off := range []time.Duration{-time.Minute, time.Minute, -time.Hour, time.Hour} {
		t.Run(off.String(), func(t *testing.T) {
			txSetup{options: func(i int, o *kv.Options) {
				if i == caller {
					testcluster.SetWall(o, func() time.Time { return time.Now().Add(off) })
				}
			}}.inBothCommits(t, func(t *testing.T, r *txRig) {
				// The repeats must find their receipts.
				r.loseAnswer(aCommit, caller, primaryA)
				r.transact(r.ctx, caller, r.addToBoth).ends(nil)
				r.allPrepare = false
				if off.Abs() < request.MaxIDAge { // otherwise it is unconfirmed, as an Update is
					r.loseAnswer(aWrite, caller, primaryA)
				}
				r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
					_, _ = tx.Get(r.a)
					tx.Add(r.a, 1)
					return nil
				}).ends(nil)
				r.has(caller, "11 10")
				r.rests(0)
			})
		})
	}
}
