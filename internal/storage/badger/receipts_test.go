package badger

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/storagetest"
)

func TestReceipts(t *testing.T) {
	storagetest.RunReceipts(t, func(t testing.TB, _ int64) storage.Engine {
		return storagetest.Flushed(openTest(t, Options{}))
	})
}

// What an interrupted drop leaves may be adopted, so no entry may outlast its receipt.
func TestDropSlotsRemovesReceiptsLast(t *testing.T) {
	var commits atomic.Int32
	commits.Store(1000)
	o := Options{Dir: t.TempDir(), MinFree: -1, Hooks: realSizes}
	o.Hooks.Commit = func() error {
		if commits.Add(-1) < 0 {
			return errors.New("interrupted")
		}
		return nil
	}
	e := openAt(t, o)
	defer e.Close()
	slot := cluster.KeySlot([]byte("{tag}"))
	recs := []record.Record{{Slot: slot, Key: record.ReceiptKey(slot, record.ReceiptID{}.At(1))}}
	for i := range dropStep + 1 { // these keys are sorted behind the hidden ones
		recs = append(recs, record.Record{Slot: slot, Key: fmt.Appendf(nil, "{tag}%d", i)})
	}
	e.Lock(slot.Shard())
	err := e.Apply(1, recs)
	e.Unlock(slot.Shard())
	check(t, errors.Join(err, e.Flush(t.Context())))

	commits.Store(2) // the horizons, and the first keys
	err = e.DropSlots(cluster.Slots(slot, slot))
	if s := e.Stats(); err == nil || s.Entries == 0 || s.Hidden != 1 {
		t.Errorf("%d entries and %d receipts are left after %v", s.Entries, s.Hidden, err)
	}
}
