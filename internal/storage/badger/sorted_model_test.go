//go:build heavy

package badger

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
)

// loadKeys is how many keys the loads of the model choose from. They repeat within one load.
const loadKeys = sortFrom

func loadKey(i int) []byte { return fmt.Appendf(nil, "{q}%04d", i) }

// randomLoad returns n records of all kinds.
func randomLoad(r *rand.Rand, n int) []record.Record {
	recs := make([]record.Record, n)
	for i := range recs {
		rec := &recs[i]
		rec.Slot, rec.Key = gapSlot, loadKey(r.IntN(loadKeys))
		if r.IntN(4) == 0 {
			rec.Tombstone = true
			continue
		}
		sizes := []int{0, 20, 900, layout.ValueThreshold - 20, 5 << 10}
		size := sizes[r.IntN(len(sizes))] + r.IntN(24)
		rec.Value = bytes.Repeat([]byte{byte(r.Uint32())}, size)
		rec.Evictable = r.IntN(3) == 0
		if r.IntN(3) == 0 {
			rec.ExpiresAt = 1<<50 + r.Int64N(1000)
		}
	}
	return recs
}

// checkLoaded compares pages of a scan and single reads with the model. Both fill the cache.
func checkLoaded(t *testing.T, e *Engine, model map[string]record.Record) {
	t.Helper()
	q := storage.Query{Range: storage.PrefixRange([]byte("{q}")), Limit: 100, Bytes: 1 << 30}
	scanned := 0
	for more := true; more; {
		var page []storage.Entry
		var err error
		page, more, err = e.Select(gapSlot, q)
		check(t, err)
		for _, en := range page {
			want, ok := model[string(en.Key)]
			if !ok || !bytes.Equal(en.Value, want.Value) || en.ExpiresAt != want.ExpiresAt {
				t.Fatalf("a scan finds %s in another state than it was written", en.Key)
			}
			q.Range = q.After(en.Key, false)
		}
		scanned += len(page)
	}
	if scanned != len(model) {
		t.Fatalf("a scan finds %d of %d keys", scanned, len(model))
	}
	for i := range loadKeys {
		en, found, err := e.Get(gapSlot, loadKey(i), nil)
		check(t, err)
		want, ok := model[string(loadKey(i))]
		if (found && !en.Tombstone) != ok || !bytes.Equal(en.Value, want.Value) {
			t.Fatalf("%s is in another state than it was written", loadKey(i))
		}
	}
	recounted(t, e)
}

// Loads that are sorted, take several transactions and pass the cache by leave the same entries and
// counts as small writes, also after a kill. The cache of entries tells them what they replace.
func TestLoadsKeepEntriesAndCounts(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		r := rand.New(rand.NewPCG(seed, 0))
		o := Options{Cache: cache.NewBudget(0)}
		o.Hooks.Badger = tinySizes
		if seed%2 == 1 {
			o.Keys = keysOf(1)
		}
		e := openTest(t, o)
		model := map[string]record.Record{}
		checkLoaded(t, e, model)
		for round, n := range []int{300, 3 * sortFrom, 20, sortFrom, 300, 3 * sortFrom, 20} {
			recs := randomLoad(r, n)
			e.known.Clear()
			commitRecords(t, e, recs...)
			for _, rec := range recs {
				model[string(rec.Key)] = rec
				if rec.Tombstone {
					delete(model, string(rec.Key))
				}
			}
			if round == 1 { // no memtable is full yet, so no file changes during the copy
				o := e.o
				o.Dir = copyOf(t, o.Dir)
				checkLoaded(t, openTest(t, o), model)
			}
			if round == 5 {
				e = restarted(t, e, false)
			}
			checkLoaded(t, e, model)
		}
	}
}
