//go:build heavy

package apitest

import (
	"fmt"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node/conflict"
)

// snapshot runs f in a snapshot of the prefix "k/", and checks the error of the call.
func (r *txRig) snapshot(want error, f func(*kv.ReadTx)) {
	r.t.Helper()
	runs := 0
	wantOutcome(r.t, r.Node(caller).Snapshot(r.ctx, []byte("k/"), func(tx *kv.ReadTx) error {
		runs++
		f(tx)
		return nil
	}), want)
	if runs != 1 {
		r.t.Fatalf("the function ran %d times", runs)
	}
}

// sees checks what a snapshot has in the keys a and b, which both exist there.
func (r *txRig) sees(tx *kv.ReadTx, want string) {
	r.t.Helper()
	byKey, scanned := shown(tx.GetMany([][]byte{r.a, r.b})), shown(scanAll(tx, "k/"))
	if byKey != want || scanned != want {
		r.t.Fatalf("it has %.80q by key and %.80q in a scan, want %.80q", byKey, scanned, want)
	}
}

func TestSnapshotPassesPagesThatAreAllHidden(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		r.set("1", r.a, r.b)
		r.snapshot(nil, func(tx *kv.ReadTx) {
			must(t, r.Node(caller).Transact(r.ctx, func(w *kv.Tx) error {
				for i := range 700 {
					w.Set(key("k/", i), nil)
					w.Set(key("k/ab", i), nil)
					w.Set(key("k/c", i), nil)
				}
				w.Delete(r.a)
				return nil
			}))
			r.sees(tx, "1 1")
			if got := shown(scanAll(tx, "k/", kv.Reverse(), kv.Limit(2))); got != "1 1" {
				t.Errorf("backwards it has %.80q", got)
			}
		})
		r.rests(0)
	})
}

func TestSnapshotKeepsTheFirstOfSeveralWrites(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		r.set("1", r.a, r.b)
		was, _ := r.Node(caller).Lookup(r.ctx, r.b)
		r.snapshot(nil, func(outer *kv.ReadTx) {
			r.transact(r.ctx, caller, r.addToBoth).ends(nil).after(0, 0)
			r.snapshot(nil, func(inner *kv.ReadTx) {
				for i := range 3 {
					r.set(fmt.Sprint("x", i), r.a, r.b)
				}
				r.sees(inner, "11 11")
			})
			r.sees(outer, "1 1")
			if it, err := outer.Lookup(r.b); err != nil || it.Version != was.Version {
				t.Errorf("version %v, want %v: %v", it.Version, was.Version, err)
			}
		})
	})
}

func TestSlowSnapshotHasWhatHasExpired(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		for _, k := range [][]byte{r.a, r.b} {
			must(t, r.Node(caller).Set(r.ctx, k, []byte("1"), kv.TTL(time.Second)))
		}
		r.snapshot(nil, func(tx *kv.ReadTx) {
			time.Sleep(2 * conflict.Silence)
			r.has(caller, "- -")
			r.sees(tx, "1 1")
		})
		r.rests(0)
	})
}

func TestSnapshotHasWhatWasEvicted(t *testing.T) {
	limitedTo(cacheLimit).run(t, func(t *testing.T, r *txRig) {
		r.set("1", r.a)
		must(t, r.Node(caller).Set(r.ctx, r.b, []byte("1"), kv.Evictable()))
		r.snapshot(nil, func(tx *kv.ReadTx) {
			r.flood()
			r.has(caller, "1 -")
			r.sees(tx, "1 1")
		})
	})
}

func TestSnapshotBytesEndTheOldestSnapshot(t *testing.T) {
	const size = 10 << 10
	limit := func(_ int, o *kv.Options) { o.SnapshotBytes = 5 * size / 2 }
	txSetup{groups: 1, options: limit}.run(t, func(t *testing.T, r *txRig) {
		large, outside := string(make([]byte, size)), [][]byte{{1}, {2}, {3}}
		r.set(large, append(outside, r.a, r.b)...)
		r.snapshot(kv.ErrVersionGone, func(older *kv.ReadTx) {
			// Other keys do not count, nor do further writes to one key.
			r.set(large, append(outside, r.a, r.a, r.a, r.a)...)
			r.sees(older, large+" "+large)
			r.snapshot(nil, func(younger *kv.ReadTx) {
				r.set("", r.b)
				r.sees(older, large+" "+large) // both have the one copy of b
				r.set(large, r.a)
				r.sees(younger, large+" "+large)
			})
			wantOutcome(t, errorOf(older.Get(r.a)), kv.ErrVersionGone)
		})
		r.rests(0)
	})
}

func TestSnapshotRefusesReadsOutsideItsPrefix(t *testing.T) {
	txSetup{groups: 1}.run(t, func(t *testing.T, r *txRig) {
		for _, read := range []func(*kv.ReadTx){
			reading([]byte("k")), reading(r.a, []byte("l/")), scanning("k"), scanning(""),
		} {
			r.snapshot(kv.ErrInvalid, read)
		}
		r.snapshot(nil, scanning("k/longer"))
	})
}

func TestSnapshotEndsWithItsPrimary(t *testing.T) {
	for name, change := range primaryChanges() {
		t.Run(name, func(t *testing.T) {
			inTwoGroups(t, func(t *testing.T, r *txRig) {
				r.snapshot(kv.ErrVersionGone, func(outer *kv.ReadTx) {
					r.snapshot(kv.ErrVersionGone, func(inner *kv.ReadTx) {
						change(r)
						r.set("1", r.a, r.b)
						wantOutcome(t, errorOf(inner.Get(r.a)), kv.ErrNotFound)
						wantOutcome(t, errorOf(inner.Get(r.b)), kv.ErrVersionGone)
					})
					wantOutcome(t, errorOf(scanAll(outer, "k/")), kv.ErrVersionGone)
				})
				r.snapshot(nil, func(tx *kv.ReadTx) { r.sees(tx, "1 1") })
				r.rests(0)
			})
		})
	}
}

// a is always written before b, so no moment has a later b.
func TestCutIsOfOneMoment(t *testing.T) {
	for _, kind := range []txMessage{aLock, aPin} {
		inTwoGroups(t, func(t *testing.T, r *txRig) {
			r.set("1", r.a, r.b)
			late, saw := r.hold(kind, caller, primaryB), ""
			c := r.start(func() error {
				return r.Node(caller).Snapshot(r.ctx, nil, func(tx *kv.ReadTx) error {
					saw = shown(tx.GetMany([][]byte{r.a, r.b}))
					return nil
				})
			})
			began := time.Now()
			if r.set("2", r.a, r.b); time.Since(began) > 100*time.Millisecond {
				t.Errorf("the writes have waited for %v", time.Since(began))
			}
			late.release()
			if c.ends(nil); saw != "2 2" {
				t.Errorf("with a late message of kind %d, the snapshot has %q", kind, saw)
			}
			r.rests(0)
		})
	}
}

func TestCutDoesNotHoldWritesForASlowReplica(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		n, local := r.Node(primaryB), kv.AckLocal()
		r.set("1", r.a)
		r.Network.Stall("n3", "n4")
		must(t, n.Set(r.ctx, r.b, []byte("1"), local))
		c := r.start(func() error {
			r.snapshot(nil, func(tx *kv.ReadTx) { r.sees(tx, "1 1") })
			return nil
		})
		r.start(func() error { return n.Set(r.ctx, r.b, []byte("2"), local) }).ends(nil).after(0, 0)
		c.waits()
		r.Network.Heal()
		c.ends(nil)
	})
}

func TestSnapshotLacksWhatHadExpired(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		for range 10 { // at any moment between two sweeps
			must(t, r.Node(caller).Set(r.ctx, r.b, nil, kv.TTL(10*time.Millisecond)))
			time.Sleep(30 * time.Millisecond)
			r.snapshot(nil, func(tx *kv.ReadTx) {
				wantOutcome(t, errorOf(tx.Get(r.b)), kv.ErrNotFound)
			})
		}
	})
}

// Each snapshot has its own prefix and moment, and its readers change what they get.
func TestNestedSnapshotsShareWhatIsSaved(t *testing.T) {
	txSetup{groups: 1}.run(t, func(t *testing.T, r *txRig) {
		var open func(depth int)
		open = func(depth int) {
			want := fmt.Sprint(depth/2, " ", depth/2) // every other one follows no write
			if depth%2 == 0 {
				r.set(fmt.Sprint(depth/2), r.a, r.b)
			}
			must(t, r.Node(primaryA).Snapshot(r.ctx, []byte("k/")[:depth/3%3],
				func(tx *kv.ReadTx) error {
					if depth < 12 {
						open(depth + 1)
					}
					r.sees(tx, want)
					value, err := tx.Get(r.a)
					clear(value)
					return err
				}))
		}
		open(0)
		r.rests(0)
	})
}
