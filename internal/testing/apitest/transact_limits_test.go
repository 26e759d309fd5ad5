//go:build heavy

package apitest

import (
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/txn"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// numberedKeys returns different keys of one size, and of one slot.
func numberedKeys(count, size int) [][]byte {
	keys := make([][]byte, count)
	for i := range keys {
		keys[i] = append(fmt.Appendf(make([]byte, 0, size), "{t}%05x", i), make([]byte, size-8)...)
	}
	return keys
}

func readAll(tx *kv.ReadTx, keys [][]byte) error {
	for part := range slices.Chunk(keys, request.MaxManyKeys) {
		if _, err := tx.GetMany(part); err != nil {
			return err
		}
	}
	return nil
}

func TestLimitsOfReadsInATransaction(t *testing.T) {
	testkit.Slow(t)
	scans := func(tx *kv.ReadTx) (err error) {
		for i := 0; i < txn.MaxScans && err == nil; i++ {
			_, err = scanAll(tx, fmt.Sprint("{t}", i))
		}
		return err
	}
	many, long := numberedKeys(txn.MaxKeys, 8), numberedKeys(256, txn.MaxKeyBytes/256)
	oneKey := func(tx *kv.ReadTx) error { return readAll(tx, [][]byte{[]byte("k")}) }
	for name, c := range map[string]struct{ all, more func(*kv.ReadTx) error }{
		// A key counts once.
		"keys":  {func(tx *kv.ReadTx) error { return readAll(tx, append(many, many[0])) }, oneKey},
		"bytes": {func(tx *kv.ReadTx) error { return readAll(tx, append(long, long[0])) }, oneKey},
		"scans": {scans, func(tx *kv.ReadTx) error { return errorOf(scanAll(tx, "")) }},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				n := standalone(t)
				wantOutcome(t, n.Transact(t.Context(), func(tx *kv.Tx) error {
					tx.Set([]byte("written"), nil)
					must(t, c.all(&tx.ReadTx))
					entries := txStats(n).Entries
					wantOutcome(t, c.more(&tx.ReadTx), kv.ErrTooLarge)
					if txStats(n).Entries != entries {
						t.Error("the refused read has reached the table")
					}
					return nil
				}), kv.ErrTooLarge)
				gives(t, 0, nil)(n.Count(t.Context(), nil))
				// A snapshot has none of these limits.
				must(t, n.Snapshot(t.Context(), nil, func(tx *kv.ReadTx) error {
					must(t, c.all(tx))
					return c.more(tx)
				}))
			})
		})
	}
}

func TestLimitsOfGetManyInATransaction(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n, k := standalone(t), [][]byte{[]byte("k")}
		must(t, n.Set(t.Context(), k[0], make([]byte, 1<<20)))
		// With no key too many, the values are too large.
		counts := testkit.BySize([]int{1}, []int{1, 0}, []int{1, 0})
		for name, call := range readCalls(t.Context(), n) {
			for _, more := range counts {
				var err error
				used := testkit.Allocated(func() {
					err = call(func(tx *kv.ReadTx) error {
						return errorOf(tx.GetMany(slices.Repeat(k, request.MaxManyKeys+more)))
					})
				})
				if wantOutcome(t, err, kv.ErrTooLarge); used > 3*record.MaxValue {
					t.Errorf("%s has allocated %d bytes", name, used)
				}
			}
		}
	})
}

// A function that writes without end must not fill the caller's memory.
func TestLimitsOfWritesInATransaction(t *testing.T) {
	inTwoGroups(t, func(t *testing.T, r *txRig) {
		for _, c := range []struct{ count, size, mostBytes int }{
			{request.MaxBatchOps + 1, 1, 16 << 20},
			{20 * request.MaxBatchOps, 1, 16 << 20},
			{1, record.MaxValue + 1, 0},
			{testkit.BySize(0, 1000, 1000), 1 << 20, record.MaxValue + 2<<20},
		} {
			if c.count == 0 {
				continue
			}
			value, before := make([]byte, c.size), r.Node(primaryA).Status().LSN
			var err error
			runtime.GC() // or a collection that value has started counts what the nodes did before
			used := testkit.Allocated(func() {
				err = r.Node(primaryA).Transact(r.ctx, func(tx *kv.Tx) error {
					for range c.count {
						tx.Set(r.a, value)
					}
					return nil
				})
			})
			if wantOutcome(t, err, kv.ErrTooLarge); raceEnabled {
				used /= 2 // the compiler does not optimize slices.Concat then
			}
			if used > uint64(c.mostBytes+testkit.AllocSlack) || r.Node(primaryA).Status().LSN != before {
				t.Errorf("%+v: %d bytes were allocated, or the log has grown", c, used)
			}
		}
		half := make([]byte, txn.MaxSpanBytes/2)
		prepares := r.hold(aPrepare, caller, primaryB)
		r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
			tx.Set(r.a, half)
			tx.Set(r.b, half)
			return nil
		}).ends(kv.ErrTooLarge).ran(1)
		if prepares.seen.Load() > 0 {
			t.Error("a transaction that is too large was prepared")
		}
		r.rests(0)
	})
}

// From the medium size on it has as many operations as fit, in thousands of slots, and nearly all
// in one group. At the long size it is near the limit of bytes too, and the nodes are on disk.
func TestLargestTransactionAcrossGroups(t *testing.T) {
	const large = 4000
	size, big := testkit.BySize(10, 10, 128), testkit.BySize(300, 300, 7700)
	count := testkit.BySize(request.MaxBatchOps/8, request.MaxBatchOps, request.MaxBatchOps)
	for _, c := range []struct {
		home       int
		allPrepare bool
	}{{1, false}, {1, true}, {0, false}, {0, true}}[:testkit.BySize(2, 3, 4)] {
		txSetup{disk: testkit.BySize(false, false, true)}.run(t, func(t *testing.T, r *txRig) {
			r.allPrepare = c.allPrepare
			home := c.home
			keys, values := [][]byte{r.key(home, "home")}, [][]byte{nil}
			for i := 1; i < count; i++ {
				keys = append(keys, r.key(i/(count-1)^1, fmt.Sprintf("%0*d", max(size-44, 4), i)))
				values = append(values, make([]byte, min(32, size)))
				if i <= big {
					values[i] = make([]byte, large)
				}
			}
			r.transact(r.ctx, caller, func(tx *kv.Tx, _ int) error {
				for i, k := range keys {
					tx.Set(k, values[i])
				}
				return nil
			}).ends(nil).ran(1)
			gives(t, count, nil)(r.Node(caller).Count(r.ctx, nil))
			r.rests(0)
		})
	}
}
