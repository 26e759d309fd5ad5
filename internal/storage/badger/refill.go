package badger

import (
	"bytes"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stats"
)

// When an index has run empty, a pass over its shard fills it again. That may take as long as a
// second, and the writer does not wait for it. The pass reads at one sequence number. What is
// committed meanwhile is noted, and applied to the indexes at the end.

// indexShare bounds the number of passes. Each pass keeps at least one in indexShare of the shard's
// items. So a shard from which everything is removed takes no more than indexShare passes.
const indexShare = 16

// refill makes a pass over a shard and fills its indexes. The pass begins after the key from, or at
// the first key if from is nil.
//
// If each is not nil, refill calls it with every entry that expires. When each returns false, the
// pass ends, and at is the key of that entry. The indexes are filled only by a pass that goes from
// the first key to the last.
func (c *content) refill(
	s cluster.Shard, from []byte, each func(key []byte, st layout.State) bool,
) (at []byte, err error) {
	return c.refillAtLeast(0, s, from, each)
}

// refillAtLeast is refill with room for at least so many tombstones.
func (c *content) refillAtLeast(
	room int, s cluster.Shard, from []byte, each func(key []byte, st layout.State) bool,
) (at []byte, err error) {
	p := c.pins.Begin()
	defer c.pins.End(p)
	f := &stats.Refill{}
	c.mu.Lock()
	sh := &c.stats.Shards[s]
	sh.Refill = f
	seq, limit := c.readSeq.Load(), max(stats.IndexLimit, int(sh.Entries+sh.Tombstones)/indexShare)
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if sh.Refill == f {
			sh.Refill = nil
		}
	}()
	due, tombstones := stats.Index{Limit: limit}, stats.Index{Limit: max(limit, room)}
	err = c.eachUntil(s, from, seq, func(key []byte, st layout.State) bool {
		c.visited.Add(1)
		switch {
		case from != nil && bytes.Equal(key, from):
		case st.Kind == layout.KindTombstone:
			tombstones.Add(stats.Item{Order: uint64(st.LSN), Key: string(key)})
		case st.ExpiresAt != 0:
			due.Add(stats.DueItem(key, st))
			if each != nil && !each(key, st) {
				at = bytes.Clone(key)
				return false
			}
		}
		return true
	})
	if err != nil || at != nil || from != nil {
		return at, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if sh.Refill != f || f.Void {
		return nil, errOvertaken
	}
	due.Apply(f.DueOps)
	tombstones.Apply(f.TombstoneOps)
	sh.DueIndex, sh.TombstoneIndex = due, tombstones
	return nil, nil
}

// errOvertaken says that too much was written during a pass. Another pass follows soon.
var errOvertaken = errors.New("too much was written meanwhile")

// fillTombstoneIndexes fills the indexes in which Purge looks for the oldest tombstones. After
// Open that may be a pass over all keys.
func (e *Engine) fillTombstoneIndexes(c *content) error {
	for i := range c.stats.Shards {
		if e.closed.Load() {
			return e.errClosed()
		}
		c.mu.RLock()
		_, _, spent := c.stats.Shards[i].TombstoneIndex.First()
		c.mu.RUnlock()
		if !spent {
			continue
		}
		_, err := c.refill(cluster.Shard(i), nil, nil)
		if err != nil && !errors.Is(err, errOvertaken) {
			return err
		}
	}
	return nil
}
