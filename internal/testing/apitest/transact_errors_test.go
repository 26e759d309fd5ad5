//go:build heavy

package apitest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// readCalls are the three calls that take a function, as one that only reads sees them.
func readCalls(ctx context.Context, n *kv.Node) map[string]func(func(*kv.ReadTx) error) error {
	return map[string]func(func(*kv.ReadTx) error) error{
		"Transact": func(f func(*kv.ReadTx) error) error {
			return n.Transact(ctx, func(tx *kv.Tx) error { return f(&tx.ReadTx) })
		},
		"ReadTransact": func(f func(*kv.ReadTx) error) error { return n.ReadTransact(ctx, f) },
		"Snapshot":     func(f func(*kv.ReadTx) error) error { return n.Snapshot(ctx, nil, f) },
	}
}

func TestErrorOfTheFunctionIsReturnedAsItIs(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		// The errors of a lost run must not make it run again if they are the function's own.
		for _, own := range []error{errPlanned, kv.ErrConflict, kv.ErrBusy, kv.ErrUnconfirmed} {
			own = fmt.Errorf("mine: %w", own)
			for name, call := range readCalls(r.ctx, r.Node(caller)) {
				runs := 0
				err := call(func(tx *kv.ReadTx) error {
					runs++
					_, _ = tx.GetMany([][]byte{r.a, r.b})
					return own
				})
				if err != own || runs != 1 {
					t.Fatalf("%s: %v after %d runs, want %v itself", name, err, runs, own)
				}
			}
			c := r.transact(r.ctx, caller, func(tx *kv.Tx, run int) error {
				_, _ = tx.GetMany([][]byte{r.a, r.b})
				_ = r.addToBoth(tx, run)
				return own
			})
			if c.ends(own).ran(1).err != own {
				t.Fatalf("got %v, which is not the function's error itself", c.err)
			}
		}
		r.has(caller, "- -")
		r.rests(0)
	})
}

// spoiler is a step of a function that makes the whole call fail.
type spoiler struct {
	name string
	do   func(*kv.Tx)
	want error
}

func spoilers() []spoiler {
	k, long := []byte("k"), make([]byte, 1<<16)
	set := func(opts ...kv.WriteOption) func(*kv.Tx) {
		return func(tx *kv.Tx) { tx.Set(k, k, opts...) }
	}
	scan := func(prefix []byte, opts ...kv.ScanOption) func(*kv.Tx) {
		return func(tx *kv.Tx) { _, _ = scanAll(&tx.ReadTx, string(prefix), opts...) }
	}
	return []spoiler{
		{"Get of no key", func(tx *kv.Tx) { _, _ = tx.Get(nil) }, kv.ErrEmptyKey},
		{"Get of a long key", func(tx *kv.Tx) { _, _ = tx.Get(long) }, kv.ErrTooLarge},
		{"GetMany", func(tx *kv.Tx) { _, _ = tx.GetMany([][]byte{k, {}}) }, kv.ErrEmptyKey},
		{"Set of no key", func(tx *kv.Tx) { tx.Set(nil, k) }, kv.ErrEmptyKey},
		{"Delete of a long key", func(tx *kv.Tx) { tx.Delete(long) }, kv.ErrTooLarge},
		{"IfAbsent", set(kv.IfAbsent()), kv.ErrInvalid},
		{"IfVersion", set(kv.IfVersion(kv.Version{})), kv.ErrInvalid},
		{"AckLocal", set(kv.AckLocal()), kv.ErrInvalid},
		{"Once", set(kv.Once(kv.NewRequestID())), kv.ErrInvalid},
		{"WriteVersion", set(kv.WriteVersion(new(kv.Version))), kv.ErrInvalid},
		{"two expiries", set(kv.TTL(time.Hour), kv.KeepTTL()), kv.ErrInvalid},
		{"Add with IfExists", func(tx *kv.Tx) { tx.Add(k, 1, kv.IfExists()) }, kv.ErrInvalid},
		{"Linearizable", scan(k, kv.Linearizable()), kv.ErrInvalid},
		{"Stale", scan(k, kv.Stale(time.Second)), kv.ErrInvalid},
		{"LocalOnly", scan(k, kv.LocalOnly()), kv.ErrInvalid},
		{"long prefix", scan(long), kv.ErrInvalid},
		{"long cursor", scan(k, kv.After(long)), kv.ErrInvalid},
		{"no such slot", scan(k, kv.InSlot(cluster.NumSlots)), kv.ErrInvalid},
		{"read of an Add to text", func(tx *kv.Tx) {
			tx.Add([]byte("text"), 1)
			_, _ = tx.Get([]byte("text"))
		}, kv.ErrNotInteger},
	}
}

func TestFaultyStepSpoilsTheRun(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		r.set("text", []byte("text"))
		for _, s := range spoilers() {
			var later error
			c := r.transact(r.ctx, caller, func(tx *kv.Tx, run int) error {
				_ = r.addToBoth(tx, run)
				s.do(tx)
				_, later = tx.Get(r.a)
				return r.addToBoth(tx, run)
			})
			if <-c.done; !errors.Is(c.err, s.want) || !errors.Is(later, s.want) || c.runs != 1 {
				t.Errorf("%s: %v after %d runs, and %v from the next read; want %v", s.name, c.err,
					c.runs, later, s.want)
			}
		}
		r.has(caller, "- -")
		r.rests(0)
	})
}

func TestRefusedAddUndoesTheTransaction(t *testing.T) {
	inOneAndTwoGroups(t, func(t *testing.T, r *txRig) {
		for value, want := range map[string]error{
			"text": kv.ErrNotInteger, fmt.Sprint(math.MaxInt64): kv.ErrOverflow,
		} {
			r.set(value, r.b)
			r.transact(r.ctx, caller, r.addToBoth).ends(want).ran(1)
			r.has(caller, "- "+value)
			r.rests(0)
		}
	})
}

func TestTransactRefusesBadCalls(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n, ctx := standalone(t), t.Context()
		never := func(*kv.ReadTx) error { t.Error("the function ran"); return nil }
		for _, o := range []kv.WriteOption{kv.AckLocal(), kv.Once(kv.NewRequestID()),
			kv.LocalOnly(), kv.TTL(time.Second), kv.IfAbsent(), kv.Evictable()} {
			err := n.Transact(ctx, func(tx *kv.Tx) error { return never(nil) }, o)
			wantOutcome(t, err, kv.ErrInvalid)
		}
		wantOutcome(t, n.Transact(ctx, nil), kv.ErrInvalid)
		wantOutcome(t, n.ReadTransact(ctx, nil), kv.ErrInvalid)
		wantOutcome(t, n.Snapshot(ctx, nil, nil), kv.ErrInvalid)
		wantOutcome(t, n.Snapshot(ctx, make([]byte, 1<<16), never), kv.ErrInvalid)
		over, cancel := context.WithCancel(ctx)
		cancel()
		for _, call := range readCalls(over, n) {
			wantOutcome(t, call(never), context.Canceled)
		}
		must(t, n.Close())
		for _, call := range readCalls(ctx, n) {
			err := call(func(tx *kv.ReadTx) error { return errorOf(tx.Get([]byte("k"))) })
			wantOutcome(t, err, kv.ErrClosed)
		}
	})
}

func TestTxIsOverWhenItsFunctionReturns(t *testing.T) {
	txSetup{groups: 1}.run(t, func(t *testing.T, r *txRig) {
		for _, call := range readCalls(r.ctx, r.Node(caller)) {
			var kept *kv.ReadTx
			must(t, call(func(tx *kv.ReadTx) error { kept = tx; return nil }))
			wantOutcome(t, errorOf(kept.Get(r.a)), kv.ErrInvalid)
			wantOutcome(t, errorOf(kept.GetMany([][]byte{r.a})), kv.ErrInvalid)
			wantOutcome(t, errorOf(scanAll(kept, "")), kv.ErrInvalid)
		}
		r.rests(0)
		var kept *kv.Tx
		must(t, r.Node(caller).Transact(r.ctx, func(tx *kv.Tx) error { kept = tx; return nil }))
		defer func() {
			if recover() == nil {
				t.Error("a write that is lost did not panic")
			}
		}()
		kept.Set(r.a, nil)
	})
}

// loseTwice makes the first two runs of a function lose, so that the third one takes locks.
func (r *txRig) loseTwice(tx *kv.ReadTx, run int) (lost bool) {
	if run > 2 {
		return false
	}
	// A new key each time, because a run with locks may hold those that the earlier runs have read.
	bait := fmt.Append(nil, "{bait}", r.baits.Add(1))
	_, _ = tx.Get(bait)
	_ = r.Node(primaryA).Set(r.ctx, bait, nil)
	_, _ = tx.Get([]byte("{bait}notices it"))
	return true
}

func TestPanicInTheFunctionLeavesNothingLocked(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		for _, leave := range []func(){func() { panic(errPlanned) }, runtime.Goexit} {
			for name, call := range readCalls(r.ctx, r.Node(primaryA)) {
				runs, held := 0, 0
				c := r.start(func() (err error) {
					defer func() { err, _ = recover().(error) }()
					return call(func(tx *kv.ReadTx) error {
						if runs++; name != "Snapshot" && r.loseTwice(tx, runs) {
							return nil
						}
						_, _ = scanAll(tx, "k/")
						a, b := txStats(r.Node(primaryA)), txStats(r.Node(primaryB))
						if held = a.Entries + b.Entries; name == "Snapshot" { // it has no lock
							held = a.Runs + b.Runs
						}
						leave()
						return nil
					})
				})
				if <-c.done; held != 2 || c.err != errPlanned && c.took != 0 {
					t.Fatalf("%s: %d entries in the tables, error %v", name, held, c.err)
				}
				r.rests(0)
			}
		}
	})
}

// The bubble fails the test if a goroutine is left.
func TestCloseDuringATransaction(t *testing.T) {
	for _, step := range []struct {
		name string
		kind txMessage
		to   int
		want error
		has  string
	}{
		{"read", aRead, primaryB, kv.ErrClosed, "- -"},
		{"prepare", aPrepare, primaryB, kv.ErrClosed, "- -"},
		{"commit", aCommit, primaryA, kv.ErrUnconfirmed, "- -"},
		{"resolve", aResolve, primaryB, kv.ErrUnconfirmed, "10 10"},
	} {
		t.Run(step.name, func(t *testing.T) {
			inBothCommits(t, func(t *testing.T, r *txRig) {
				r.hold(step.kind, caller, step.to)
				c := r.transact(r.ctx, caller, func(tx *kv.Tx, run int) error {
					_, _ = tx.GetMany([][]byte{r.a, r.b})
					return r.addToBoth(tx, run)
				})
				c.waits()
				must(t, r.Node(caller).Close())
				c.ends(step.want).after(0, time.Second)
				r.rests(11 * time.Second)
				r.has(primaryB, step.has)
			})
		})
	}
}

func TestVersionOfATransaction(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		n, v := r.Node(caller), kv.Version{}
		write := func(value string, keys ...[]byte) {
			must(t, n.Transact(r.ctx, func(tx *kv.Tx) error {
				for _, k := range keys {
					_, _ = tx.Get(r.a)
					tx.Set(k, []byte(value))
				}
				return nil
			}, kv.WriteVersion(&v)))
		}
		// The second one reads in one group and writes in the other one.
		for _, k := range [][]byte{r.a, r.b} {
			write("1", k)
			if it, err := n.Lookup(r.ctx, k); err != nil || it.Version != v {
				t.Fatalf("%q has version %v, and the transaction %v: %v", k, it.Version, v, err)
			}
		}
		if write("2", r.a, r.b); !v.IsZero() {
			t.Fatalf("writes in two groups have version %v", v)
		}
		if got := shown(n.GetMany(r.ctx, [][]byte{r.a, r.b}, kv.AtLeast(v))); got != "2 2" {
			t.Fatalf("AtLeast reads %q", got)
		}
	})
}

func TestTransactionsOnAStandaloneNode(t *testing.T) {
	eachStore(t, func(t *testing.T, open func(...func(*kv.Options)) *kv.Node) {
		n, ctx, want := open(), t.Context(), []byte("value")
		must(t, n.Transact(ctx, func(tx *kv.Tx) error {
			key, value := []byte("a"), bytes.Clone(want)
			tx.Set(key, value, kv.TTL(time.Hour))
			key[0], value[0] = 'b', 'V' // the write has copies
			tx.Set(key, nil)
			if it, err := tx.Lookup(key); err != nil || it.Value == nil || !it.Exists() {
				t.Errorf("an empty value of its own: %+v, %v", it, err)
			}
			return nil
		}))
		for name, call := range readCalls(ctx, n) {
			must(t, call(func(tx *kv.ReadTx) error {
				items, err := tx.GetMany([][]byte{[]byte("a"), []byte("b"), []byte("c")})
				must(t, err)
				_ = append(items[0].Value, "must not reach into the others"...)
				if shown(items, nil) != "value  -" || items[1].Value == nil ||
					items[2].Value != nil || time.Until(items[0].ExpiresAt) < time.Minute {
					t.Errorf("%s: %+v", name, items)
				}
				clear(items[0].Value)
				if got := shown(scanAll(tx, "", kv.Reverse())); got != " value" {
					t.Errorf("%s: the scan finds %q", name, got)
				}
				return nil
			}))
		}
	})
}
