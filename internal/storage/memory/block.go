package memory

import (
	"fmt"
	"math/bits"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

const (
	minBlock      = 4 << 10
	tinyBlock     = 1 << 10 // replaces minBlock under a limit of a few MiB
	maxBlock      = 1 << offsetBits
	blockOverhead = 200 // bytes that a block takes besides its data and its lists
	// blocksPerShard is about how many blocks a shard has before its new blocks get larger.
	blocksPerShard = 32
)

// block is a sequence of encoded records. data and dead only grow, and what they contain does not
// change once the block is frozen. data grows only while the block is the active one, or one of
// those beside it (see cached). A large record has a block of its own, which gets only this record.
type block struct {
	stretches []stretch   // nil while no record was rewritten
	rewritten cluster.LSN // the highest LSN in stretches
	rewrites  int64       // how many there were
	// frozen forbids rewrites, because a capture or another store shares the data. Nothing tells
	// when that ends, so a block stays frozen.
	frozen bool
	gone   bool // released; table.order may still list it
	number uint32

	data []byte
	// dead lists the offsets of the dead records, in no particular order. Records that the cleaner
	// has moved are not in it.
	dead      []uint32
	deadBytes int
	entries   int // records, dead ones included
	seq       uint64
	low, high cluster.LSN // lowest and highest LSN of the records that were appended
	cache     *blockCache // nil if it never had an entry that can be evicted
}

// held returns how much memory the block takes.
func (b *block) held() int64 {
	lists := 4*cap(b.dead) + stretchSize*len(b.stretches)
	return int64(cap(b.data)+blockOverhead+lists) + b.cache.size()
}

// newBlock adds a block that uses data: an empty slice with space for records, or a slice of
// records.
func (t *table) newBlock(data []byte) (*block, error) {
	number := uint32(len(t.blocks))
	if n := len(t.free); n > 0 {
		number = t.free[n-1]
		t.free = t.free[:n-1]
	} else {
		if number > maxNumber {
			return nil, fmt.Errorf("%w: shard has %d blocks", storage.ErrFull, maxNumber)
		}
		if number == 0 {
			t.blocks = append(t.blocks, nil)
			t.datas = append(t.datas, nil)
			number = 1
		}
		t.blocks, t.datas = append(t.blocks, nil), append(t.datas, nil)
	}
	t.seq++
	b := &block{data: data, seq: t.seq, number: number}
	t.blocks[number], t.datas[number] = b, data
	t.order = append(t.order, b)
	t.grow(int64(cap(data)) + blockOverhead)
	return b, nil
}

// release removes a block from the table. The garbage collector frees its memory once no capture
// and no reader uses it any more.
func (t *table) release(b *block) {
	b.gone = true
	t.blocks[b.number], t.datas[b.number] = nil, nil
	t.free = append(t.free, b.number)
	t.dead -= int64(b.deadBytes)
	t.grow(-b.held())
	// t.order still lists the block.
	b.data = nil
	b.dead = nil
	b.stretches = nil
	b.cache = nil
	t.cached.close(b)
	if t.active == b {
		t.active = nil
	}
	if t.victim == b {
		t.victim = nil
	}
	t.gone++
	if t.gone > 32 && t.gone > len(t.order)/2 {
		kept := t.order[:0]
		for _, b := range t.order {
			if !b.gone {
				kept = append(kept, b)
			}
		}
		clear(t.order[len(kept):])
		t.order, t.gone = kept, 0
	}
}

// blockSize returns the size of the shard's next block. The more a shard holds, the larger its new
// blocks are.
func (t *table) blockSize() int {
	want := uint64(t.live+t.dead) / blocksPerShard
	if want <= minBlock {
		return min(minBlock, t.cfg.blockSize)
	}
	return min(1<<bits.Len64(want-1), t.cfg.blockSize)
}

// blockWithSpace returns a block to which size bytes can be appended. A large record gets a block
// of its own, of exactly its size.
func (t *table) blockWithSpace(size int) (*block, error) {
	if b := t.active; b != nil && cap(b.data)-len(b.data) >= size {
		return b, nil
	}
	full := t.blockSize()
	if size >= full/4 {
		return t.newBlock(make([]byte, 0, size))
	}
	t.seal()
	b, err := t.newBlock(make([]byte, 0, full))
	t.active = b
	return b, err
}

// seal ends the active block: nothing more is appended to it. If much of its memory is unused, its
// data is copied to a smaller slice. If all its records are dead, the block is released.
func (t *table) seal() {
	b := t.active
	t.active = nil
	if b == nil {
		return
	}
	if b.deadBytes == len(b.data) {
		t.release(b)
		return
	}
	if waste := cap(b.data) - len(b.data); waste > cap(b.data)/8 {
		data := make([]byte, len(b.data))
		copy(data, b.data)
		t.grow(int64(len(data) - cap(b.data)))
		b.data, t.datas[b.number] = data, data
	}
}

// extend replaces a block's data by a slice that has one more record at its end, and is otherwise
// the same.
func (t *table) extend(b *block, data []byte, lsn cluster.LSN) {
	b.data, t.datas[b.number] = data, data
	b.note(lsn)
}

// note counts an appended record in the block's stats.
func (b *block) note(lsn cluster.LSN) {
	if b.entries == 0 || lsn < b.low {
		b.low = lsn
	}
	b.high = max(b.high, lsn)
	b.entries++
}

// bury marks the record at the offset as dead. If no record of the block is live then, the block is
// released, unless it is the active one and can still grow.
func (t *table) bury(b *block, offset, size int) {
	if len(b.dead) == cap(b.dead) {
		dead := make([]uint32, len(b.dead), max(16, 2*cap(b.dead)))
		copy(dead, b.dead)
		t.grow(int64(4 * (cap(dead) - cap(b.dead))))
		b.dead = dead
	}
	b.dead = append(b.dead, uint32(offset))
	t.spend(b, size)
}

// spend counts size more bytes of a block as dead, and releases the block as described at bury.
func (t *table) spend(b *block, size int) {
	b.deadBytes += size
	t.dead += int64(size)
	if b.deadBytes == len(b.data) && b != t.active {
		t.release(b)
	}
}

// deadSet tells which records of a block are dead. It has one bit for each 16 bytes of the block.
// No record is shorter than that, so no two records share a bit.
type deadSet []uint64

func newDeadSet(dead []uint32, size int) deadSet {
	size = min(size, maxOffset+1)
	set := make(deadSet, size>>10+1)
	for _, off := range dead {
		if int(off) < size {
			set[off>>10] |= 1 << (off >> 4 & 63)
		}
	}
	return set
}

func (s deadSet) has(off int) bool { return s[off>>10]&(1<<(off>>4&63)) != 0 }
