package storagetest

import (
	"fmt"
	"slices"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// RunReceipts tests storage.Receipts, in the store that was written and in a copy of it.
func RunReceipts(t *testing.T, open Factory) {
	t.Run("drop", func(t *testing.T) { testDropReceipts(t, open) })
	t.Run("current", func(t *testing.T) { testCurrentCutoff(t, open) })
}

// An engine may remember a cutoff. Current must show each change of it all the same.
func testCurrentCutoff(t *testing.T, open Factory) {
	src, dst := primary(t, open(t, 0)), open(t, 0)
	slot := cluster.KeySlot([]byte("k"))
	key := record.CutoffKey(slot)
	want := func(when string, e storage.Engine, cutoff int64) {
		t.Helper()
		// A pending change would hide a remembered cutoff. None is left after this step.
		src.must(e.DropReceipts([]storage.DueSlot{{Slot: slot}}))
		e.Lock(slot.Shard())
		defer e.Unlock(slot.Shard())
		for range 2 {
			got, ok := e.Current(slot, key)
			if record.CutoffTime(got.Value) != cutoff || (ok && !got.Tombstone) != (cutoff > 0) {
				t.Fatalf("%s: %+v, %v, want the cutoff %d", when, got, ok, cutoff)
			}
		}
	}
	want("at first", src.e, 0)
	want("before the copy", dst, 0)
	for i, end := range []func(){
		func() { src.write(record.Record{Slot: slot, Key: key, Tombstone: true}) },
		func() { src.write(record.NewClear(slot.Shard())) },
		func() { src.must(src.e.DropSlots(cluster.Slots(slot, slot))) },
	} {
		src.write(record.NewCutoff(slot, 5), record.NewCutoff(slot+1, 6))
		want("set", src.e, 5)
		src.write(record.NewCutoff(slot, 7))
		want("raised", src.e, 7)
		if i == 0 {
			copyAll(t, src, dst)
			want("copied", dst, 7)
		}
		end()
		want(fmt.Sprint("removed in way ", i), src.e, 0)
	}
}

func testDropReceipts(t *testing.T, open Factory) {
	const receipts, cutoff = 1500, 1200 // several steps of each engine
	src, dst := primary(t, open(t, 0)), open(t, 0)
	slot := cluster.KeySlot([]byte("k"))
	receipt := func(slot cluster.Slot, at int64) record.Record {
		key := record.ReceiptKey(slot, record.ReceiptID{15: 1}.At(at))
		return record.Record{Slot: slot, Key: key, Value: []byte("outcome")}
	}
	recs := []record.Record{set([]byte("k"), "v"), receipt(slot+1, 5), record.NewCutoff(slot, cutoff)}
	for at := range int64(receipts) {
		recs = append(recs, receipt(slot, receipts-at))
	}
	src.write(recs...)
	src.write(record.Record{Slot: slot, Key: receipt(slot, 7).Key, Tombstone: true})
	copyAll(t, src, dst)
	for _, e := range []storage.Engine{src.e, dst} {
		want := func(hidden int64, now int64, due ...storage.DueSlot) {
			t.Helper()
			if s := e.Stats(); s.Hidden != hidden || s.Receipts != hidden-1 ||
				s.Entries != 1 || s.Tombstones != 1 ||
				e.Count(slot) != 1 || e.Count(slot+1) != 0 {
				t.Fatalf("%+v, want %d hidden", s, hidden)
			}
			if got := e.DueReceipts(now); !slices.Equal(got, due) {
				t.Fatalf("due at %d: %v, want %v", now, got, due)
			}
		}
		neighbour := storage.DueSlot{Slot: slot + 1, Cutoff: 5}
		want(receipts+1, 0)
		want(receipts+1, 1<<40, storage.DueSlot{Slot: slot, Cutoff: receipts}, neighbour)
		src.must(e.DropReceipts(e.DueReceipts(1 << 40))) // only the stored cutoffs count
		want(receipts-cutoff+2, cutoff, neighbour)
		keys, err := e.ReceiptKeys(slot, receipts)
		if len(keys) != receipts-cutoff || !slices.Equal(keys[0], receipt(slot, cutoff+1).Key) {
			t.Fatalf("%d receipts are left: %v", len(keys), err)
		}
		src.must(e.DropSlots(cluster.Slots(slot, slot)))
		if s := e.Stats(); s.Hidden != 1 || s.Receipts != 1 || s.Entries != 0 || s.LiveBytes != 0 {
			t.Errorf("after the slot was dropped: %+v", s)
		}
	}
}
