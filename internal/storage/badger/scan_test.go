//go:build heavy

package badger

import (
	"bytes"
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/record"
)

// storedPage returns an engine without a cache, its records, and the query for all of them.
func storedPage(t testing.TB) (*Engine, []record.Record, storage.Query) {
	e := openTest(t, Options{Cache: cache.NewBudget(-1)})
	recs := make([]record.Record, 500)
	for i := range recs {
		recs[i] = record.Record{Slot: gapSlot, Key: loadKey(i), Value: loadKey(-i)}
	}
	commitRecords(t, e, recs...)
	check(t, e.catchUp())
	q := storage.Query{Range: storage.PrefixRange([]byte("{q}")), Limit: 1000, Bytes: 1 << 30}
	return e, recs, q
}

// The values of a page should add only a few allocations to those of its keys.
func BenchmarkStoredPage(b *testing.B) {
	e, _, q := storedPage(b)
	for name, keysOnly := range map[string]bool{"keys": true, "entries": false} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			q.KeysOnly = keysOnly
			for b.Loop() {
				_, _, err := e.Select(gapSlot, q)
				check(b, err)
			}
		})
	}
}

// The keys and values of a page share memory, but a caller may still append to each of them.
func TestAStoredPageSharesItsMemory(t *testing.T) {
	e, recs, q := storedPage(t)
	page, _, err := e.Select(gapSlot, q)
	check(t, err)
	if len(page) != len(recs) {
		t.Fatalf("the page has %d of %d entries", len(page), len(recs))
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
