package badger

import (
	"testing"

	"github.com/hessonite/kv/internal/storage/badger/layout"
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
