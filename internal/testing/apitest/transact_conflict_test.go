//go:build heavy

package apitest

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/testing/testcluster"
)

// runsWith returns how often a transaction runs if something happens after its first run has read.
// It then writes to the key a, and to others.
func (r *txRig) runsWith(read func(*kv.ReadTx), meanwhile func(), others ...[]byte) (runs int) {
	r.t.Helper()
	must(r.t, r.Node(caller).Transact(r.ctx, func(tx *kv.Tx) error {
		read(&tx.ReadTx)
		if runs++; runs == 1 {
			meanwhile()
		}
		for _, k := range append(others, r.a) {
			tx.Add(k, 1)
		}
		return nil
	}))
	return runs
}

func reading(keys ...[]byte) func(*kv.ReadTx) {
	return func(tx *kv.ReadTx) { _, _ = tx.GetMany(keys) }
}

func scanning(prefix string, opts ...kv.ScanOption) func(*kv.ReadTx) {
	return func(tx *kv.ReadTx) { _, _ = scanAll(tx, prefix, opts...) }
}

func TestEveryKindOfWriteBreaksARun(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		p, two := r.Node(r.Len()-2), []byte("2")
		writes := map[string]func() error{
			"Set": func() error { return p.Set(r.ctx, r.b, two) },
			"forwarded": func() error {
				defer time.Sleep(time.Millisecond) // or the next run may read its copy without it
				return r.Node(caller).Set(r.ctx, r.b, two, kv.AckLocal())
			},
			"Delete":  func() error { return p.Delete(r.ctx, r.b) },
			"Add":     func() error { return errorOf(p.Add(r.ctx, r.b, 1)) },
			"Persist": func() error { return p.Persist(r.ctx, r.b) },
			"expiry":  func() error { time.Sleep(300 * time.Millisecond); return nil },
			"commit": func() error {
				return p.Transact(r.ctx, func(tx *kv.Tx) error { tx.Set(r.b, two); return nil })
			},
			"two phases": func() error {
				return p.Transact(r.ctx, func(tx *kv.Tx) error { return r.addToBoth(tx, 0) })
			},
		}
		for name, write := range writes {
			for i, read := range []func(*kv.ReadTx){reading(r.b), scanning("k/b")} {
				for _, others := range [][][]byte{nil, {r.b}} {
					must(t, p.Set(r.ctx, r.b, []byte("1"), kv.TTL(100*time.Millisecond)))
					if runs := r.runsWith(read, func() { must(t, write()) }, others...); runs != 2 {
						t.Errorf("%s after read %d, with %q: %d runs", name, i, others, runs)
					}
				}
			}
		}
		s, want := txStats(r.Node(caller)), uint64(4*len(writes))
		if s.Calls != want || s.Conflicts != want || s.Retries != want {
			t.Errorf("%+v, want %d of each", s, want)
		}
		r.rests(0)
	})
}

func TestRunConflictsOnlyWithWhatItHasRead(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		r.set("1", []byte("{q}2"), []byte("{q}4"), []byte("{q}6"), []byte("{q}8"))
		for i, c := range []struct {
			read    func(*kv.ReadTx)
			written string
			runs    int
		}{
			{reading([]byte("{q}3")), "{q}3", 2}, // it was absent
			{reading([]byte("{q}3")), "{q}30", 1},
			{reading(), string(r.a), 1}, // an Add does not read
			{scanning("{q}"), "{q}9", 2},
			{scanning("{q}"), "{r}", 1},
			{scanning("empty"), "empty, so far", 2},
			{scanning("{q}", kv.Limit(2)), "{q}1", 2},
			{scanning("{q}", kv.Limit(2)), "{q}4", 2},
			{scanning("{q}", kv.Limit(2)), "{q}40", 1},
			{scanning("{q}", kv.Limit(2), kv.Reverse()), "{q}6", 2},
			{scanning("{q}", kv.Limit(2), kv.Reverse()), "{q}5", 1},
			{scanning("{q}", kv.After([]byte("{q}4"))), "{q}4", 1},
			{scanning("", kv.Between([]byte("{q}3"), []byte("{q}5"))), "{q}3", 2},
			{scanning("", kv.Between([]byte("{q}3"), []byte("{q}5"))), "{q}5", 1},
		} {
			key := []byte(c.written)
			_, err := r.Node(caller).Get(r.ctx, key)
			if runs := r.runsWith(c.read, func() { r.set("1", key) }); runs != c.runs {
				t.Errorf("case %d, with a write to %q: %d runs, want %d", i, key, runs, c.runs)
			}
			if errors.Is(err, kv.ErrNotFound) {
				must(t, r.Node(caller).Delete(r.ctx, key))
			}
		}
	})
}

// Both keys are always equal. No run may see anything else, not even one that fails later.
func TestRunSeesOnlyAStateThatExisted(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		r.set("0", r.a, r.b)
		for _, second := range []func(*kv.ReadTx) ([]kv.Item, error){
			func(tx *kv.ReadTx) ([]kv.Item, error) { return tx.GetMany([][]byte{r.b}) },
			func(tx *kv.ReadTx) ([]kv.Item, error) { return scanAll(tx, string(r.b)) },
		} {
			for name, call := range readCalls(r.ctx, r.Node(caller)) {
				runs := 0
				must(t, call(func(tx *kv.ReadTx) error {
					a := shown(tx.GetMany([][]byte{r.a}))
					if runs++; runs == 1 {
						r.transact(r.ctx, primaryA, r.addToBoth).ends(nil)
					}
					if items, _ := second(tx); len(items) > 0 && shown(items, nil) != a {
						t.Errorf("%s sees %s and %s", name, a, shown(items, nil))
					}
					return nil // the error of the read counts all the same
				}))
				if (runs == 1) != (name == "Snapshot") {
					t.Errorf("%s: %d runs", name, runs)
				}
			}
		}
	})
}

func TestReadsOfSeveralGroupsAreOfOneState(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		for _, node := range []int{caller, primaryA} { // in parallel, and its own group first
			r.set("0", r.a, r.b)
			late, saw := r.hold(aRead, node, primaryB), ""
			c := r.transact(r.ctx, node, func(tx *kv.Tx, _ int) error {
				saw = shown(tx.GetMany([][]byte{r.a, r.b}))
				return nil
			})
			r.transact(r.ctx, replicaB, r.addToBoth).ends(nil)
			late.release()
			if c.ends(nil).ran(2); saw != "10 10" {
				t.Errorf("node %d has seen %q", node, saw)
			}
		}
	})
}

// claim sets a key unless another one is set. Of two such calls, only one may write.
func claim(mine, other []byte) func(*kv.Tx, int) error {
	return func(tx *kv.Tx, _ int) error {
		if _, err := tx.Get(other); errors.Is(err, kv.ErrNotFound) {
			tx.Set(mine, []byte("1"))
		}
		return nil
	}
}

func TestNoWriteSkew(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		// The first one has read, and is about to write, when the second one runs.
		write, prepare := r.hold(aWrite, caller, primaryA), r.hold(aPrepare, caller, primaryA)
		first := r.transact(r.ctx, caller, claim(r.a, r.b))
		first.waits()
		r.transact(r.ctx, primaryA, claim(r.b, r.a)).ends(nil).ran(1)
		write.release()
		prepare.release()
		first.ends(nil).ran(2)
		r.has(caller, "- 1")
		r.rests(0)
	})
}

// The new primary knows nothing of the read, and so nothing of the write that follows it.
func TestChangeOfPrimaryBreaksARun(t *testing.T) {
	for name, change := range primaryChanges() {
		for _, writesIt := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,writes=%v", name, writesIt), func(t *testing.T) {
				inTwoGroups(t, func(t *testing.T, r *txRig) {
					r.transact(r.ctx, caller, func(tx *kv.Tx, run int) error {
						b, _ := tx.Get(r.b)
						if run == 1 {
							change(r)
							r.set("new", r.b)
						}
						if tx.Set(r.a, b); writesIt {
							tx.Set(r.b, b)
						}
						return nil
					}).ends(nil).ran(2)
					r.has(caller, "new new")
					r.rests(0)
				})
			})
		}
	}
}

func TestSilentRunIsBroken(t *testing.T) {
	txSetup{groups: 1}.run(t, func(t *testing.T, r *txRig) {
		slow := func() { time.Sleep(conflict.Silence + time.Second) }
		if runs := r.runsWith(reading(r.b), slow); runs != 1 {
			t.Errorf("%d runs, although the caller renews", runs)
		}
		renewals := r.hold(aCheck, caller, primaryA)
		runs := r.runsWith(reading(r.b), func() {
			slow()
			r.rests(0)
			r.set("1", r.b)
			renewals.release()
		})
		if runs != 2 {
			t.Errorf("%d runs, although the primary has forgotten the read", runs)
		}
	})
}

// A primary on disk shows a write only when its transaction is done.
func TestReadOnDiskWaitsForAPendingWrite(t *testing.T) {
	var gate atomic.Pointer[testcluster.Gate]
	txSetup{groups: 1, disk: true, options: func(i int, o *kv.Options) {
		testcluster.SetCommit(o, func() error {
			if g := gate.Load(); g != nil && i == primaryA {
				g.Pass()
			}
			return nil
		})
	}}.run(t, func(t *testing.T, r *txRig) {
		gate.Store(newGate())
		calls := []*txCall{r.start(func() error { return r.Node(primaryA).Set(r.ctx, r.b, nil) })}
		<-gate.Load().Reached
		for _, call := range readCalls(r.ctx, r.Node(caller)) {
			calls = append(calls, r.start(func() error {
				return call(func(tx *kv.ReadTx) error { return errorOf(tx.Get(r.b)) })
			}))
		}
		close(gate.Load().Open)
		for _, c := range calls {
			c.ends(nil)
		}
	})
}

// What a run has read must survive a failover.
func TestReadWaitsForTheCommitPoint(t *testing.T) {
	txSetup{groups: 1}.run(t, func(t *testing.T, r *txRig) {
		p := r.Node(primaryA)
		r.Network.Stall("n1", "n2")
		must(t, p.Set(r.ctx, r.b, []byte("10"), kv.AckLocal()))
		var calls []*txCall
		for _, read := range strictReads(r, p, r.b) {
			calls = append(calls, r.start(read))
			calls[len(calls)-1].waits()
		}
		r.Network.Heal()
		for _, c := range calls {
			c.ends(nil)
		}
	})
}

// locking starts a transaction that has a lock on the key b until open is closed.
func (r *txRig) locking(open <-chan struct{}) *txCall {
	return r.transact(r.ctx, caller, func(tx *kv.Tx, run int) error {
		if !r.loseTwice(&tx.ReadTx, run) {
			_, _ = tx.Get(r.b)
			select {
			case <-open:
			case <-r.ctx.Done():
			}
			tx.Add(r.a, 1)
		}
		return nil
	})
}

func TestWriteWaitsASecondForALock(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		set := func() error { return r.Node(primaryB).Set(r.ctx, r.b, nil) }
		open := make(chan struct{})
		c, w := r.locking(open), r.start(set)
		time.Sleep(conflict.LockLimit / 2)
		w.waits()
		close(open)
		c.ends(nil).ran(3)
		w.ends(nil).after(0, conflict.LockLimit*6/10)

		open = make(chan struct{})
		c = r.locking(open)
		r.start(set).ends(nil).after(conflict.LockLimit, conflict.LockLimit)
		close(open)
		c.ends(nil).ran(4)
		r.rests(0)
	})
}

func TestLockHoldsOffExpiryForASecond(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		must(t, r.Node(primaryB).Set(r.ctx, r.b, []byte("1"), kv.TTL(100*time.Millisecond)))
		open := make(chan struct{})
		c := r.locking(open)
		time.Sleep(conflict.LockLimit)
		r.has(caller, "1", r.b)
		time.Sleep(100 * time.Millisecond)
		r.has(caller, "-", r.b)
		close(open)
		c.ends(nil).ran(4)
	})
}

func TestEvictionBreaksALock(t *testing.T) {
	limitedTo(cacheLimit).run(t, func(t *testing.T, r *txRig) {
		must(t, r.Node(primaryB).Set(r.ctx, r.b, []byte("1"), kv.Evictable()))
		open := make(chan struct{})
		c := r.locking(open)
		r.flood()
		r.has(caller, "-", r.b)
		close(open)
		c.ends(nil).ran(4)
	})
}

// No run has so many ranges that it would have to make room.
func TestScanWaitsForRoomAmongRanges(t *testing.T) {
	txSetup{groups: 1}.run(t, func(t *testing.T, r *txRig) {
		open, calls := make(chan struct{}), []*txCall{}
		for range conflict.MaxRanges / 2 {
			calls = append(calls, r.transact(r.ctx, primaryA, func(tx *kv.Tx, _ int) error {
				for i := range 2 {
					scanning(fmt.Sprintf("{t}%02d/", i))(&tx.ReadTx)
				}
				<-open
				return nil
			}))
		}
		c := r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			return errorOf(scanAll(&tx.ReadTx, "{t}"))
		})
		time.Sleep(100 * time.Millisecond)
		entries := txStats(r.Node(primaryA)).Entries
		close(open)
		if c.ends(nil); c.runs == 1 || entries != conflict.MaxRanges {
			t.Errorf("%d runs beside %d ranges", c.runs, entries)
		}
		for _, c := range calls {
			c.ends(nil).ran(1)
		}
	})
}
