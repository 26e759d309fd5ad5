package memory

import (
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// CouldFit implements storage.Evicter. It stops at the shard with which enough is found.
func (e *Engine) CouldFit(slots *storage.SlotMask, size int) bool {
	need := int64(size + e.cfg.blockSize) // as in Reserve
	for i := range e.shards {
		sh := &e.shards[i]
		sh.mu.RLock()
		need -= sh.freeable(slots[i])
		sh.mu.RUnlock()
		if e.held.Load()-e.cfg.indexes.Load()+need <= e.max {
			return true
		}
	}
	return false
}

// freeable returns a low estimate of the bytes that are freed if all evictable entries of the slots
// and all tombstones go, and Squeeze runs. The index never shrinks, and does not count.
func (t *table) freeable(slots uint64) int64 {
	var whole, parts, all, evictable int64
	for _, b := range t.order {
		if b.gone {
			continue
		}
		bytes := t.evictableIn(b, slots)
		all, evictable = all+b.held(), evictable+int64(bytes)
		switch unused := bytes + b.deadBytes; {
		case unused == len(b.data) || b == t.cached.tombstones:
			whole += b.held()
		case b == t.active && bytes == 0: // nothing seals it, so it is not cleaned
		case unused*squeezeShare >= len(b.data):
			parts += int64(unused)
		}
	}
	tombstones := tombstoneRefSize * int64(t.tombstones.n)
	if evictable+t.tombBytes == t.live {
		return all + tombstones
	}
	// The cleaner moves what stays to blocks that it does not fill.
	return whole + tombstones + max(0, parts-int64(t.blockSize()))
}

// evictableIn returns the size of a block's evictable entries of the slots.
func (t *table) evictableIn(b *block, slots uint64) (bytes int) {
	switch c := b.cache; {
	case c == nil || c.slots&slots == 0:
		return 0
	case c.slots&^slots == 0:
		return c.bytes
	}
	t.eachEvictable(b, func(off int) {
		if h := record.HeadOf(b.data[off:]); slots&slotBit(h.Slot()) != 0 {
			bytes += h.Size()
		}
	})
	return bytes
}
