//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/storagetest"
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

// The engine does not look up a receipt that its stats rule out. They must stay exact when a
// receipt replaces another one or a tombstone, in the same commit or a later one.
func TestReplacedReceiptsAreCountedOnce(t *testing.T) {
	e := openTest(t, Options{Node: "node", MinFree: -1})
	check(t, e.SetHistory(stepsHistory(t, 1)))
	slot, lsn := cluster.KeySlot([]byte("k")), cluster.LSN(0)
	receipt := func(at int64, tombstone bool) record.Record {
		key := record.ReceiptKey(slot, record.ReceiptID{}.At(at))
		return record.Record{Slot: slot, Key: key, Tombstone: tombstone}
	}
	for i, step := range []struct {
		run             []record.Record
		receipts, tombs int64
	}{
		{[]record.Record{receipt(10, false), receipt(10, false)}, 1, 0},
		{[]record.Record{receipt(10, false), receipt(20, false), receipt(5, false)}, 3, 0},
		{[]record.Record{receipt(5, false), receipt(20, false), receipt(15, false)}, 4, 0},
		{[]record.Record{receipt(30, true), receipt(30, false)}, 5, 0},
		{[]record.Record{receipt(40, true)}, 5, 1},
		{[]record.Record{receipt(40, false)}, 6, 0},
	} {
		check(t, e.do(func(*content) (err error) { // so that all entries share one commit
			e.Lock(slot.Shard())
			defer e.Unlock(slot.Shard())
			for _, r := range step.run {
				lsn++
				err = errors.Join(err, e.Apply(lsn, []record.Record{r}))
			}
			return err
		}))
		check(t, e.Flush(t.Context()))
		check(t, e.do(func(*content) error { return nil })) // nothing is pending after this
		if s := e.Stats(); s.Receipts != step.receipts || s.Tombstones != step.tombs {
			t.Fatalf("step %d: %d receipts and %d tombstones", i, s.Receipts, s.Tombstones)
		}
		last := step.run[len(step.run)-1]
		e.Lock(slot.Shard())
		got, ok := e.Current(slot, last.Key)
		e.Unlock(slot.Shard())
		if !ok || got.LSN != lsn || got.Tombstone != last.Tombstone {
			t.Fatalf("step %d: Current finds %+v, %v", i, got, ok)
		}
	}
}
