package badger

import (
	"testing"

	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/testing/storagetest"
)

// A transaction holds two of the largest batches of package node, and what a run adds to them.
func TestLargestBatchFitsTwice(t *testing.T) {
	const ops, bytes = 8192, 1 << 20
	c := openTest(t, Options{Hooks: realSizes}).cur.Load()
	// Beside its key and value.
	entry := c.cost(make([]byte, layout.SlotSize), make([]byte, layout.LSNSize+layout.ExpirySize))
	if need, have := 2*(bytes+ops*entry)+layout.MetaReserve, c.db.MaxBatchSize(); need >= have {
		t.Errorf("%d bytes are needed, a transaction holds %d", need, have)
	}
	if need, have := int64(2*ops+layout.MetaReserveCount), c.db.MaxBatchCount(); need >= have {
		t.Errorf("%d entries are needed, a transaction holds %d", need, have)
	}
}

// The largest entries of a transaction across groups leave the reserve for the engine's own keys.
func TestLargestTransactions(t *testing.T) {
	c := openTest(t, Options{Hooks: realSizes}).cur.Load()
	for _, x := range storagetest.LargestTransactions() {
		for _, recs := range [][]record.Record{x.Prepare, x.Commit} {
			b := c.begin()
			for i := range recs {
				ch := layout.NewChange(1, &recs[i])
				ch.Prev.Kind = layout.KindNone
				check(t, b.put(&ch, false))
			}
			t.Logf("%s: %d entries of %d, %d bytes of %d", x.Name,
				b.count, c.db.MaxBatchCount(), b.size, c.db.MaxBatchSize())
			if b.discard(); !b.fits(0, 0, -b.long) {
				t.Errorf("%s: too little is left", x.Name)
			}
		}
	}
	storagetest.RunLargestTransactions(t, func(t testing.TB, _ int64) storage.Engine {
		return storagetest.Flushed(openTest(t, Options{Hooks: realSizes}))
	})
}
