//go:build heavy

package badger

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/storagetest"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// An entry takes as many of Badger's transactions as it needs. Readers get all of it at once.
func TestEntryOfManyTransactions(t *testing.T) {
	var e *Engine
	var recs []record.Record
	for i := range 8192 {
		key := fmt.Appendf(nil, "{k}%05d", i)
		recs = append(recs,
			record.Record{Slot: cluster.KeySlot(key), Key: key, Value: make([]byte, 900)})
	}
	first := layout.Key(nil, recs[0].Slot, recs[0].Key)
	var transactions atomic.Int64
	hooks := realSizes
	hooks.Step = func(step string) error {
		if step == "store" {
			transactions.Add(1)
			if _, state, err := e.cur.Load().get(first, nil); err != nil ||
				state.Kind != layout.KindNone {
				t.Errorf("a part of the entry is seen: %v", err)
			}
		}
		return nil
	}
	e = openTest(t, Options{Hooks: hooks})
	check(t, applyEntry(e, 1, recs))
	check(t, e.Flush(t.Context()))
	if n := e.Count(recs[0].Slot); n != len(recs) || transactions.Load() < 5 {
		t.Errorf("%d keys after %d transactions", n, transactions.Load())
	}
}

func TestLargestTransactions(t *testing.T) {
	testkit.Slow(t)
	storagetest.RunLargestTransactions(t, func(t testing.TB, _ int64) storage.Engine {
		return storagetest.Flushed(openTest(t, Options{Hooks: realSizes}))
	})
}
