package badger

import (
	"bytes"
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
	allocations := testing.AllocsPerRun(10, func() {
		var err error
		page, _, err = e.Select(gapSlot, q)
		check(t, err)
	})
	if len(page) != len(recs) || int(allocations) > len(recs) {
		t.Fatalf("%d entries have taken %.0f allocations", len(page), allocations)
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
