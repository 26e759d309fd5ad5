package badger

import (
	"bytes"
	"math"
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/record"
)

// The keys and values of a page share memory, but a caller may still append to each of them.
func TestAStoredPageSharesItsMemory(t *testing.T) {
	e := openTest(t, Options{Cache: cache.NewBudget(-1)})
	recs := make([]record.Record, 500)
	for i := range recs {
		recs[i] = record.Record{Slot: gapSlot, Key: loadKey(i), Value: loadKey(-i)}
	}
	commitRecords(t, e, recs...)
	q := storage.Query{Range: storage.PrefixRange([]byte("{q}")), Limit: 1000, Bytes: 1 << 30}
	var page []storage.Entry
	scan := func() {
		var err error
		page, _, err = e.Select(gapSlot, q)
		check(t, err)
	}
	// The engine's own goroutines allocate now and then, so the least of many counts.
	allocations := func(keysOnly bool) int {
		q.KeysOnly = keysOnly
		least := math.MaxInt
		for range 50 {
			least = min(least, int(testing.AllocsPerRun(1, scan)))
		}
		return least
	}
	check(t, e.catchUp())
	// The race detector adds allocations to any scan, so only the difference counts.
	withoutValues := allocations(true)
	forValues := allocations(false) - withoutValues
	if len(page) != len(recs) || forValues > len(recs)/2 {
		t.Fatalf("%d values have taken %d allocations", len(page), forValues)
	}
	for _, en := range page {
		_ = append(en.Key, make([]byte, 40)...)
		_ = append(en.Value, make([]byte, 40)...)
	}
	for i, en := range page {
		if !bytes.Equal(en.Key, recs[i].Key) || !bytes.Equal(en.Value, recs[i].Value) {
			t.Fatalf("entry %d has become %q: %q", i, en.Key, en.Value)
		}
	}
}
