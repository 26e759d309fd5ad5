package memory

import (
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

// cached is what a table knows about its evictable entries. Without a limit it stays empty.
type cached struct {
	bytes int64  // of live evictable records
	pass  uint64 // the last pass of the hand that came to this table

	// These blocks grow beside the active one. Survivors must stay behind the hand, so they cannot
	// share a block with new entries. Tombstones are dropped early, and would leave holes there.
	survivors, tombstones *block
}

// blockCache is what a block with evictable entries knows about them.
type blockCache struct {
	// read has a bit for each 16 bytes, as deadSet has. Readers set bits under the read lock.
	read   []atomic.Uint64
	bytes  int         // of live evictable records
	slots  uint64      // a bit for each slot of the shard that may have some
	newest cluster.LSN // the highest LSN that one of them had
	pass   uint64      // the last pass of the hand over this block
}

const blockCacheOverhead = 64

// size returns how many bytes c takes. c may be nil.
func (c *blockCache) size() int64 {
	if c == nil {
		return 0
	}
	return blockCacheOverhead + 8*int64(len(c.read))
}

func (c *blockCache) wasRead(off int) bool { return c.read[off>>10].Load()&(1<<(off>>4&63)) != 0 }

// setRead writes only if it must, so that readers of a popular entry share its cache line.
func (c *blockCache) setRead(off int) {
	if !c.wasRead(off) {
		c.read[off>>10].Or(1 << (off >> 4 & 63))
	}
}

// cacheOf returns what the block of a record knows, or nil if the record cannot be evicted.
func (t *table) cacheOf(at ref) *blockCache {
	if !record.HeadOf(t.at(at)).Evictable() {
		return nil
	}
	return t.blocks[at.number()].cache
}

// admit notes a new evictable record. from is the record that it replaces or is a copy of, or 0.
// If that one was read, the new one counts as read.
func (t *table) admit(at, from ref) {
	if t.cfg.budget.Limit() == 0 {
		return
	}
	t.cfg.budget.SawEvictable()
	b, raw := t.blocks[at.number()], t.at(at)
	h := record.HeadOf(raw)
	if b.cache == nil || at.offset()>>10 >= len(b.cache.read) {
		t.widen(b, h.Size())
	}
	c := b.cache
	t.cached.bytes += int64(h.Size())
	c.bytes += h.Size()
	c.slots |= slotBit(h.Slot())
	c.newest = max(c.newest, record.LSNOf(raw))
	if from == 0 {
		return
	}
	if old := t.cacheOf(from); old != nil && old.wasRead(from.offset()) {
		c.setRead(at.offset())
	}
}

// widen gives a block a bit for each offset at which a record of this size can begin.
func (t *table) widen(b *block, size int) {
	before := b.cache.size()
	if b.cache == nil {
		b.cache = &blockCache{}
	}
	read := make([]atomic.Uint64, min(cap(b.data)-size, maxOffset)>>10+1)
	for i := range b.cache.read {
		read[i].Store(b.cache.read[i].Load())
	}
	b.cache.read = read
	t.grow(b.cache.size() - before)
}

// dismiss notes that an evictable record of a block has died or was moved away.
func (t *table) dismiss(b *block, size int) {
	if b.cache != nil {
		b.cache.bytes -= size
		t.cached.bytes -= int64(size)
	}
}

// behind reports whether the hand has been at a block in its present pass.
func (t *table) behind(b *block) bool {
	return b.cache != nil && b.cache.pass != 0 && b.cache.pass == t.cached.pass
}

// blockBeside is blockWithSpace for one of the blocks that grow beside the active one, up to full
// bytes. Each shard has them, so they take their memory bit by bit.
func (t *table) blockBeside(side **block, size, full int) (*block, error) {
	b := *side
	if b == nil || len(b.data)+size > full {
		b, err := t.newBlock(make([]byte, 0, size))
		*side = b
		return b, err
	}
	if need := len(b.data) + size; need > cap(b.data) {
		data := append(make([]byte, 0, min(full, need+max(need/2, full/8))), b.data...)
		t.grow(int64(cap(data) - cap(b.data)))
		b.data, t.datas[b.number] = data, data
	}
	return b, nil
}

// close ends the growth of a block, if it is one of those beside the active one.
func (c *cached) close(b *block) {
	if c.survivors == b {
		c.survivors = nil
	}
	if c.tombstones == b {
		c.tombstones = nil
	}
}

// roomForNew returns the block to which a record of the log is appended.
func (t *table) roomForNew(r *record.Record, size int) (*block, error) {
	if r.Tombstone && t.cached.bytes > 0 {
		return t.blockBeside(&t.cached.tombstones, size, t.blockSize()/4)
	}
	return t.blockWithSpace(size)
}

// roomForMoved returns the block to which the cleaner moves a record of the block from.
func (t *table) roomForMoved(from *block, size int) (*block, error) {
	if t.behind(from) {
		return t.blockBeside(&t.cached.survivors, size, t.blockSize())
	}
	return t.blockWithSpace(size)
}

// readmit notes that the cleaner has moved an evictable record.
func (t *table) readmit(at, from ref, size int) {
	old := t.blocks[from.number()]
	t.admit(at, from)
	t.dismiss(old, size)
	if t.behind(old) {
		t.blocks[at.number()].cache.pass = t.cached.pass
	}
}
