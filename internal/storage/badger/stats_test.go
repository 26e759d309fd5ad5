//go:build heavy

package badger

import (
	"slices"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

// A key that is set, deleted and set again in one run is counted for what it holds in the end:
// Badger tells no size of what is pending.
func TestFiguresOfAKeyThatIsSetAndDeletedInOneRun(t *testing.T) {
	e := openTest(t, Options{Node: "node", MinFree: -1})
	check(t, e.SetHistory(stepsHistory(t, 1)))
	key := []byte("lock")
	slot := cluster.KeySlot(key)
	check(t, e.do(func(*content) error { // the writer waits: what is applied here is one run
		for lsn := cluster.LSN(1); lsn <= 1000; lsn++ {
			r := record.Record{LSN: lsn, Slot: slot, Key: key, Tombstone: lsn%2 == 0}
			if !r.Tombstone {
				r.Value = []byte("held by one")
			}
			e.Lock(slot.Shard())
			err := e.Apply(lsn, []record.Record{r})
			e.Unlock(slot.Shard())
			if err != nil {
				return err
			}
		}
		return nil
	}))
	check(t, e.Flush(t.Context()))
	recounted(t, e)
}

// What an install copies holds a key several times when the staged log does.
func TestFiguresOfAKeyThatIsCopiedTwice(t *testing.T) {
	for _, size := range []int{1000, 5000} {
		e := openTest(t, Options{Node: "node", MinFree: -1, Dir: t.TempDir()})
		check(t, e.SetHistory(stepsHistory(t, 1)))
		key := []byte("key")
		var data []byte
		for i := range 50 {
			data = record.Append(data, &record.Record{
				LSN: cluster.LSN(i + 1), Slot: cluster.KeySlot(key), Key: key,
				Value: make([]byte, size),
			})
		}
		check(t, e.do(func(c *content) error {
			b := c.begin()
			defer b.discard()
			if err := b.copy(data, func(*record.Record) bool { return true }); err != nil {
				return err
			}
			return b.commitBase(50)
		}))
		recounted(t, e)
	}
}

// recounted compares the stats with what is there.
func recounted(t *testing.T, e *Engine) {
	t.Helper()
	c := e.cur.Load()
	f, err := c.recount(c.readSeq.Load())
	check(t, err)
	if c.stats.Counts != f.Counts {
		t.Error("the counts of the slots are wrong")
	}
	for i := range f.Shards {
		has, there := &c.stats.Shards[i], &f.Shards[i]
		if a, b := has.Hidden, there.Hidden; a.Count != b.Count || a.Bytes != b.Bytes ||
			a.Markers != b.Markers || a.Receipts != b.Receipts || a.Deleted != b.Deleted ||
			!slices.Equal(a.Txns, b.Txns) || b.SawTxn && !a.SawTxn ||
			len(a.Periods) < len(b.Periods) {
			t.Errorf("shard %d: hidden entries are %+v, want %+v", i, a, b)
		}
		if a, b := has.Evictable, there.Evictable; a.Count != b.Count || a.Bytes != b.Bytes ||
			a.Expiring != b.Expiring || b.Slots != nil && *a.Slots != *b.Slots {
			t.Errorf("shard %d: evictable entries are %+v, want %+v", i, a, b)
		}
		if has.Entries != there.Entries || has.Tombstones != there.Tombstones ||
			has.Live != there.Live || has.TombstoneBytes != there.TombstoneBytes {
			t.Errorf("shard %d: %d entries, %d tombstones, of %d and %d bytes; there are %d and "+
				"%d, of %d and %d", i,
				has.Entries, has.Tombstones, has.Live, has.TombstoneBytes,
				there.Entries, there.Tombstones, there.Live, there.TombstoneBytes)
		}
	}
}
