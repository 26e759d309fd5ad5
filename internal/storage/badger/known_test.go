package badger

import (
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// A write that was foreseen, and one that was not, find what they replace without a look, as long
// as nothing else has changed the content; and whatever does, the stats stay exact.
func TestKnownInEngine(t *testing.T) {
	e := openTest(t, Options{Node: "node", MinFree: -1})
	check(t, e.SetHistory(stepsHistory(t, 1)))
	key, lsn := []byte("key"), cluster.LSN(0)
	slot := cluster.KeySlot(key)
	full := layout.Key(nil, slot, key)
	write := func(value string, tombstone, foresee bool) {
		t.Helper()
		lsn++
		r := record.Record{LSN: lsn, Slot: slot, Key: key, Tombstone: tombstone}
		if !tombstone {
			r.Value = []byte(value)
		}
		e.Lock(slot.Shard())
		if foresee {
			e.Sight(slot, key)
		}
		err := e.Apply(lsn, []record.Record{r})
		e.Unlock(slot.Shard())
		check(t, err)
		check(t, e.Flush(t.Context()))
		// The committer releases writers first, and notes their keys before it takes a job.
		check(t, e.do(func(*content) error { return nil }))
	}
	expect := func(when string, kind layout.Kind, entries, tombs int64) {
		t.Helper()
		if got := e.known.Get(full); got.Kind != kind {
			t.Errorf("%s: %+v is known", when, got)
		}
		s := e.Stats()
		c := e.cur.Load()
		f, err := c.recount(c.readSeq.Load())
		check(t, err)
		if s.Entries != entries || s.Tombstones != tombs || int64(e.Count(slot)) != entries ||
			s.LiveBytes != f.Live() {
			t.Errorf("%s: %+v, count %d, and there are %d bytes; want %d entries and %d tombstones",
				when, s, e.Count(slot), f.Live(), entries, tombs)
		}
	}
	expect("nothing written", layout.KindUnknown, 0, 0)
	for _, foresee := range []bool{true, false} {
		write("one", false, foresee)
		expect("written", layout.KindEntry, 1, 0)
		write("longer than that", false, foresee)
		expect("written over", layout.KindEntry, 1, 0)
		write("", true, foresee)
		expect("deleted", layout.KindTombstone, 0, 1)
		write("again", false, foresee)
		expect("written again", layout.KindEntry, 1, 0)
		write("", true, foresee)
		check(t, e.Purge(lsn, 0))
		expect("purged", layout.KindTombstone, 0, 0)
		write("after the purge", false, foresee)
		expect("written after the purge", layout.KindEntry, 1, 0)
		check(t, e.DropSlots(cluster.Slots(slot, slot)))
		expect("dropped", layout.KindUnknown, 0, 0)
		write("once more", false, foresee)
		expect("written after that", layout.KindEntry, 1, 0)
		check(t, e.Reset())
		lsn = 0
		check(t, e.SetHistory(stepsHistory(t, 1)))
		expect("reset", layout.KindUnknown, 0, 0)
	}
}

func TestIdleness(t *testing.T) {
	i := idleness{}
	for n, step := range []struct {
		written int64
		idle    bool
	}{{0, true}, {5, false}, {5, true}, {6, false}, {7, false}, {7, true}} {
		if got := i.since(step.written); got != step.idle {
			t.Errorf("look %d, at %d: idle %v", n, step.written, got)
		}
	}
}

// What Open has counted is known: the first write to a key need not look it up.
func TestKnownAfterOpen(t *testing.T) {
	o := Options{Dir: t.TempDir(), MinFree: -1}
	e := openAt(t, o)
	bulk(t, e, 0, 50)
	check(t, e.Close())
	o.Node = "node"
	e, err := openCheap(t.Context(), o)
	check(t, err)
	defer e.Close()
	for i := range 50 {
		key := fmt.Appendf(nil, "{bulk}%d", i)
		full := layout.Key(nil, cluster.KeySlot(key), key)
		got := e.known.Get(full)
		_, want, err := e.cur.Load().get(full, nil)
		check(t, err)
		if want.LSN = 0; got != want || got.Kind != layout.KindEntry {
			t.Fatalf("%s: %+v is known, %+v is there", key, got, want)
		}
	}
}
