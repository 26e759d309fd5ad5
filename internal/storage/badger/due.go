package badger

import (
	"bytes"
	"container/heap"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stats"
)

// duePass is how far Due has come in a shard whose index is used up. If more entries have expired
// than the caller asked for, the next call continues from there. So each key is met once.
type duePass struct {
	of    *content
	shard cluster.Shard
	from  []byte
	whole bool // the last pass came to the end, so the next one fills the index, whatever it finds
}

// Due implements storage.Engine. Only one goroutine at a time calls it. It may have to fill an
// index first.
func (e *Engine) Due(now int64, max int) (keys []storage.DueKey, overdue int64) {
	c, err := e.useStored()
	if err != nil {
		return nil, 0
	}
	defer c.release()
	for {
		c.mu.RLock()
		s, spent := c.stats.SpentDue()
		c.mu.RUnlock()
		if !spent {
			return e.dueIndexed(c, now, max)
		}
		keys, overdue, err := e.dueFound(c, s, now, max)
		if err != nil {
			if !errors.Is(err, errOvertaken) {
				e.log.Warn("cannot look for expired entries", "shard", s, "error", err)
			}
			return nil, 0
		}
		if len(keys) > 0 || e.closed.Load() {
			return keys, overdue
		}
	}
}

// dueFound looks for expired entries in the order of their keys, and stops after max of them. If
// one pass gets through the whole shard, it also fills the index.
func (e *Engine) dueFound(
	c *content, s cluster.Shard, now int64, max int,
) (keys []storage.DueKey, overdue int64, err error) {
	if e.passed.of != c || e.passed.shard != s {
		e.passed = duePass{of: c, shard: s}
	}
	if e.passed.whole {
		e.passed = duePass{}
		_, err = c.refill(s, nil, nil)
		return nil, 0, err
	}
	from := e.passed.from
	e.passed.from, err = c.refill(s, from, func(key []byte, st layout.State) bool {
		if late := now - st.ExpiresAt; late >= 0 {
			if late > overdue {
				overdue = late
			}
			keys = append(keys, storage.DueKey{
				Slot: layout.SlotOf(key), Key: bytes.Clone(key[layout.SlotSize:]),
			})
		}
		return len(keys) < max
	})
	switch ended := e.passed.from == nil; {
	case ended && from == nil: // the index has them now
		keys = nil
	case ended:
		e.passed.whole = true
	}
	e.overdue.Store(overdue)
	return keys, overdue, err
}

// dueIndexed is Due when no index has to be filled.
func (e *Engine) dueIndexed(c *content, now int64, max int) (keys []storage.DueKey, overdue int64) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	var heads headHeap
	for i := range c.stats.Shards {
		if it, ok, _ := c.stats.Shards[i].DueIndex.First(); ok && it.Order <= uint64(now) {
			heads = append(heads, head{it, cluster.Shard(i)})
		}
	}
	if len(heads) == 0 {
		e.overdue.Store(0)
		return nil, 0
	}
	heap.Init(&heads)
	overdue = now - int64(heads[0].Order)
	e.overdue.Store(overdue)
	for len(heads) > 0 && len(keys) < max {
		h := heap.Pop(&heads).(head)
		c.stats.Shards[h.shard].DueIndex.Each(func(it stats.Item) bool {
			if it.Order > uint64(now) || len(keys) == max {
				return false
			}
			keys = append(keys, storage.DueKey{
				Slot: layout.SlotOf([]byte(it.Key)), Key: []byte(it.Key[layout.SlotSize:]),
			})
			return true
		})
	}
	return keys, overdue
}

// head is the lowest item of a shard's index.
type head struct {
	stats.Item
	shard cluster.Shard
}

// headHeap is a heap of heads.
type headHeap []head

func (h headHeap) Len() int           { return len(h) }
func (h headHeap) Less(i, j int) bool { return h[i].Less(h[j].Item) }
func (h headHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *headHeap) Push(x any)        { *h = append(*h, x.(head)) }
func (h *headHeap) Pop() any {
	old := *h
	x := old[len(old)-1]
	*h = old[:len(old)-1]
	return x
}

// purgeStep is how many tombstones one transaction of Purge drops.
const purgeStep = 512

// Purge implements storage.Engine. Each step is one transaction, which raises the horizons and
// drops tombstones. Others can commit between two steps. While the disk is too full for commits,
// the tombstones stay, so that the node can go on serving reads.
func (e *Engine) Purge(limit cluster.LSN, keep int64) error {
	for more := true; more; {
		c, err := e.useStored()
		if err != nil {
			return err
		}
		err = e.fillTombstoneIndexes(c)
		c.release()
		if err != nil {
			return fmt.Errorf("purge: %w", err)
		}
		if err := e.do(func(c *content) (err error) {
			if more = e.space.Need(e.o.MinFree/2) == nil; !more {
				return nil
			}
			more, err = c.purge(limit, keep, e.known)
			if err != nil {
				err = fmt.Errorf("purge: %w", diskerr.Explain(e.o.Dir, err))
			}
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// purge does one step, and reports whether there is more to do.
func (c *content) purge(
	limit cluster.LSN, keep int64, known *cache.States,
) (more bool, err error) {
	c.mu.RLock()
	tombstones := c.oldest(limit, keep)
	c.mu.RUnlock()
	if len(tombstones) == 0 {
		return false, nil
	}
	b := c.begin()
	defer b.discard()
	for i, it := range tombstones {
		key := []byte(it.Key)
		if !b.fits(1, c.cost(key, nil), 0) {
			tombstones = tombstones[:i]
			break
		}
		st := known.Peek(key)
		if st.Kind != layout.KindTombstone || uint64(st.LSN) != it.Order {
			if st, err = c.look(b.txn, key, true); err != nil {
				return false, err
			}
		}
		if st.Kind != layout.KindTombstone || uint64(st.LSN) != it.Order {
			return false, diskerr.Damaged("the index has a tombstone of LSN %d that is not there",
				it.Order)
		}
		s := layout.SlotOf(key).Shard()
		if lsn := cluster.LSN(it.Order); lsn > c.stats.Shards[s].Horizon {
			b.d.Shard(s).Horizon = &lsn // the items come in the order of their LSNs
			b.horizons = true
		}
		if err := b.remove(key, st); err != nil {
			return false, err
		}
	}
	if err := b.commitBase(c.base.LSN); err != nil {
		return false, err
	}
	for _, it := range tombstones {
		known.Purged([]byte(it.Key))
	}
	return true, nil
}

// oldest returns the tombstones that the next step drops, in the order of their LSNs. These are the
// oldest ones, until only keep bytes are left, and all that lie at or below the horizon of their
// shard.
func (c *content) oldest(limit cluster.LSN, keep int64) (out []stats.Item) {
	var heads headHeap
	for i := range c.stats.Shards {
		it, ok, spent := c.stats.Shards[i].TombstoneIndex.First()
		if spent { // it was used up since the indexes were filled: Purge comes again later
			return nil
		}
		if ok && it.Order <= uint64(limit) {
			heads = append(heads, head{it, cluster.Shard(i)})
		}
	}
	heap.Init(&heads)
	left := c.stats.TombstoneBytes() - keep
	for len(heads) > 0 && len(out) < purgeStep {
		h := heads[0]
		needless := cluster.LSN(h.Order) <= c.stats.Shards[h.shard].Horizon
		if left <= 0 && !needless {
			heap.Pop(&heads)
			continue
		}
		out = append(out, h.Item)
		left -= int64(layout.RecordSize(layout.FlagTombstone, len(h.Key), 0))
		if next, ok := c.stats.Shards[h.shard].TombstoneIndex.After(h.Item); ok &&
			next.Order <= uint64(limit) {
			heads[0].Item = next
			heap.Fix(&heads, 0)
		} else {
			heap.Pop(&heads)
		}
	}
	return out
}
