package badger

import (
	"container/heap"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
)

// TimeMarks implements storage.Tombstones.
func (e *Engine) TimeMarks() storage.TimeMarks { return e.dir.TimeMarks() }

// SetTimeMarks implements storage.Tombstones.
func (e *Engine) SetTimeMarks(marks storage.TimeMarks) error {
	c, err := e.use() // Close waits for it, and writes META last
	if err != nil {
		return err
	}
	defer c.release()
	return e.dir.ChangeMeta(func(m *datadir.Meta) { m.TimeMarks = marks })
}

// OldestTombstones implements storage.Tombstones. It reads the indexes of Purge.
func (e *Engine) OldestTombstones(
	above, limit cluster.LSN, keep int64,
) (records []byte, upTo cluster.LSN, err error) {
	c, err := e.useStored()
	if err != nil {
		return nil, above, err
	}
	defer c.release()
	for !e.closed.Load() {
		c.mu.RLock()
		s, items, short := c.shortIndex(above)
		if !short {
			records, upTo, err = c.listOldest(above, limit, keep)
		}
		c.mu.RUnlock()
		if !short {
			return records, upTo, err
		}
		// One log entry may have more tombstones than the index holds.
		if _, err := c.refillAtLeast(2*items, s, nil, nil); errors.Is(err, errOvertaken) {
			return nil, above, nil
		} else if err != nil {
			return nil, above, err
		}
	}
	return nil, above, e.errClosed()
}

// shortIndex returns a shard whose index may lack tombstones of the next LSN after above, and how
// many items that index has. It passes over an index that Purge has yet to take items from.
func (c *content) shortIndex(above cluster.LSN) (s cluster.Shard, items int, found bool) {
	for i := range c.stats.Shards {
		x := &c.stats.Shards[i].TombstoneIndex
		first, some, _ := x.First()
		if bound, ok := x.Bound(); ok && bound.Order <= uint64(above)+1 &&
			(!some || first.Order > uint64(above)) {
			return cluster.Shard(i), x.Len(), true
		}
	}
	return 0, 0, false
}

// listOldest is OldestTombstones as far as the indexes reach. The caller holds the content's lock.
func (c *content) listOldest(
	above, limit cluster.LSN, keep int64,
) (records []byte, upTo cluster.LSN, err error) {
	upTo = max(above, min(limit, c.base.LSN))
	var heads headHeap
	for i := range c.stats.Shards {
		sh := &c.stats.Shards[i]
		if sh.Horizon > above {
			return nil, above, fmt.Errorf("%w: shard %d: deletions above %d are wanted, but gone "+
				"up to %d", storage.ErrHorizon, i, above, sh.Horizon)
		}
		if bound, ok := sh.TombstoneIndex.Bound(); ok {
			upTo = min(upTo, max(above+1, cluster.LSN(bound.Order))-1)
		}
		if it, ok, _ := sh.TombstoneIndex.First(); ok {
			heads = append(heads, head{it, cluster.Shard(i)})
		}
	}
	heap.Init(&heads)
	for left := c.stats.TombstoneBytes() - keep; len(heads) > 0 && heads[0].Order <= uint64(upTo); {
		h := heads[0]
		lsn, key := cluster.LSN(h.Order), []byte(h.Key)
		if lsn > above {
			records = record.Append(records, &record.Record{LSN: lsn, Slot: layout.SlotOf(key),
				Key: key[layout.SlotSize:], Tombstone: true})
		}
		if left -= int64(layout.RecordSize(layout.FlagTombstone, len(key), 0)); left <= 0 {
			upTo = max(above, lsn) // only the others of this LSN follow
		}
		if next, ok := c.stats.Shards[h.shard].TombstoneIndex.After(h.Item); ok {
			heads[0].Item = next
			heap.Fix(&heads, 0)
		} else {
			heap.Pop(&heads)
		}
	}
	return records, upTo, nil
}
