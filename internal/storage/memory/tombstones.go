package memory

import (
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

// tombstoneRef stands for a tombstone. It is stale once the key was set again or the tombstone is
// gone.
type tombstoneRef struct {
	lsn  cluster.LSN
	hash uint64
}

const tombstoneChunk = 256

// tombstoneIndex lists the tombstones of a table by rising LSN. It consists of chunks, so that it
// never has to copy much at once.
type tombstoneIndex struct {
	chunks [][]tombstoneRef
	n      int
	cursor int // the chunk in which stale items are looked for next
}

// tombstoneRefSize is the size of an item in bytes.
const tombstoneRefSize = 16

// push adds an item at the end. The LSNs must rise from call to call, or stay the same.
func (g *tombstoneIndex) push(it tombstoneRef) {
	last := len(g.chunks) - 1
	if last < 0 || len(g.chunks[last]) == cap(g.chunks[last]) {
		size := tombstoneChunk
		if last < 0 {
			size = 16
		}
		g.chunks = append(g.chunks, make([]tombstoneRef, 0, size))
		last++
	}
	g.chunks[last] = append(g.chunks[last], it)
	g.n++
}

// indexTombstone notes a tombstone. While too many items are stale, it now and then removes the
// stale ones of one chunk.
func (t *table) indexTombstone(it tombstoneRef) {
	g := &t.tombstones
	g.push(it)
	t.grow(tombstoneRefSize)
	if g.n <= 2*t.tombs+64 || g.n%32 != 0 {
		return
	}
	if g.cursor >= len(g.chunks) {
		g.cursor = 0
	}
	c := g.chunks[g.cursor]
	kept := slices.DeleteFunc(c, func(it tombstoneRef) bool {
		_, _, ok := t.tombstone(it)
		return !ok
	})
	g.n -= len(c) - len(kept)
	t.grow(-tombstoneRefSize * int64(len(c)-len(kept)))
	g.chunks[g.cursor] = kept
	if len(kept) == 0 && g.cursor < len(g.chunks)-1 {
		g.chunks = slices.Delete(g.chunks, g.cursor, g.cursor+1)
		return
	}
	g.cursor++
}

// tombstone finds the tombstone that an item stands for. It returns the tombstone's place in its
// segment of the index, and the ref there. It returns false if the item is stale.
func (t *table) tombstone(it tombstoneRef) (place uint32, at ref, ok bool) {
	tag := tagOf(it.hash)
	refs := t.index.refs(tag)
	if len(refs) == 0 {
		return 0, 0, false
	}
	mask := uint32(len(refs) - 1)
	for i := tag & mask; refs[i] != 0; i = (i + 1) & mask {
		if refs[i].tag() != tag {
			continue
		}
		raw := t.at(refs[i])
		if record.HeadOf(raw).Tombstone() && record.LSNOf(raw) == it.lsn &&
			t.hash(record.KeyOf(raw)) == it.hash {
			return i, refs[i], true
		}
	}
	return 0, 0, false
}

// oldest returns the LSN of the oldest tombstone, or false if there is none. It drops up to steps
// stale items. If there are more before the oldest tombstone, the LSN that it returns is too low.
func (t *table) oldest(steps int) (cluster.LSN, bool) {
	for t.tombstones.n > 0 {
		it := t.tombstones.first()
		if _, _, ok := t.tombstone(it); ok || steps == 0 {
			return it.lsn, true
		}
		t.bypass()
		steps--
	}
	return 0, false
}

// first returns the first item. There must be one.
func (g *tombstoneIndex) first() tombstoneRef {
	for len(g.chunks[0]) == 0 {
		g.chunks = slices.Delete(g.chunks, 0, 1)
	}
	return g.chunks[0][0]
}

// bypass drops the first item.
func (t *table) bypass() {
	g := &t.tombstones
	g.first()
	g.chunks[0] = g.chunks[0][1:]
	g.n--
	if len(g.chunks[0]) == 0 {
		g.chunks = slices.Delete(g.chunks, 0, 1)
	}
	t.grow(-tombstoneRefSize)
}

// upTo returns the number of items at or below the LSN.
func (g *tombstoneIndex) upTo(lsn cluster.LSN) int {
	n := 0
	for _, c := range g.chunks {
		if len(c) == 0 || c[len(c)-1].lsn <= lsn {
			n += len(c)
			continue
		}
		i, _ := slices.BinarySearchFunc(c, lsn, func(it tombstoneRef, lsn cluster.LSN) int {
			if it.lsn <= lsn {
				return -1
			}
			return 1
		})
		return n + i
	}
	return n
}
