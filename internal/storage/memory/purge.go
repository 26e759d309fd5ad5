package memory

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// Purge implements storage.Engine. It locks one shard at a time, for a bounded number of
// tombstones.
func (e *Engine) Purge(limit cluster.LSN, keep int64) error {
	if e.closed.Load() {
		return storage.ErrClosed
	}
	for {
		cut, some := e.purgeCut(limit, keep)
		if !some {
			return nil
		}
		e.stir()
		for i := range e.shards {
			for more := true; more; {
				var err error
				if more, err = e.shards[i].purge(cut); err != nil {
					return fmt.Errorf("clean shard %d: %w", i, err)
				}
			}
		}
	}
}

// purgeCut returns the LSN up to which tombstones are dropped: the lowest one that leaves at most
// keep bytes of them, but never more than limit. It returns false if nothing has to be dropped, or
// if nothing can be.
//
// Tombstones at or below their shard's horizon came with a checkpoint. Nobody needs them, so they
// are dropped even if there are fewer than keep bytes. The LSN is for all shards, so equally old
// tombstones of other shards go with them.
func (e *Engine) purgeCut(limit cluster.LSN, keep int64) (cluster.LSN, bool) {
	type pile struct {
		bytes int64
		size  int64 // average size of a tombstone
	}
	var piles [cluster.NumShards]pile
	total, first := int64(0), limit+1
	below := cluster.LSN(0)
	for i := range e.shards {
		sh := &e.shards[i]
		sh.mu.Lock()
		if lsn, ok := sh.oldest(256); ok {
			first = min(first, lsn)
			if h := cluster.LSN(sh.horizon.Load()); lsn <= h && lsn <= limit {
				below = max(below, lsn)
			}
			piles[i] = pile{sh.tombBytes, max(1, sh.tombBytes/int64(max(1, sh.tombs)))}
			total += sh.tombBytes
		}
		sh.mu.Unlock()
	}
	if first > limit {
		return 0, false
	}
	if total <= keep {
		return below, below != 0
	}
	low, high := first, limit
	for low < high {
		mid := low + (high-low)/2
		sum := int64(0)
		for i := range e.shards {
			if piles[i].bytes > 0 {
				sh := &e.shards[i]
				sh.mu.RLock()
				sum += int64(sh.tombstones.upTo(mid)) * piles[i].size
				sh.mu.RUnlock()
			}
		}
		if sum >= total-keep {
			high = mid
		} else {
			low = mid + 1
		}
	}
	return high, true
}

// purge drops some of the tombstones at or below cut, the oldest first. It reports whether there
// are more.
func (sh *shard) purge(cut cluster.LSN) (more bool, err error) {
	sh.lock()
	defer sh.mu.Unlock()
	const step = 128
	for range step {
		if sh.tombstones.n == 0 || sh.tombstones.first().lsn > cut {
			return false, sh.clean(0)
		}
		it := sh.tombstones.first()
		if i, at, ok := sh.tombstone(it); ok {
			if uint64(it.lsn) > sh.horizon.Load() {
				sh.horizon.Store(uint64(it.lsn)) // before the tombstone goes
			}
			sh.remove(i, at)
		}
		sh.bypass()
	}
	return true, sh.clean(4 << 10)
}
