package cache

import (
	"hash/maphash"
	"math/bits"
	"sync/atomic"
)

// hints leads from the hash of a key to the place where the key was last found. That saves the
// search in the B-tree, each step of which misses the processor's cache. Nothing keeps a hint up to
// date, so whoever takes one verifies it.
//
// A hint has no pointer. It names its leaf by a number, which another leaf may have got since.
type hints struct {
	seed   maphash.Seed
	table  []atomic.Uint32 // readers write it under the shared lock; its length is a power of two
	leaves []*leaf         // by their numbers; nil: the number is free
	free   []uint32
}

// A hint has the position in the leaf, some further bits of the hash, and the leaf's number. A
// number that does not fit gives a wrong hint.
const (
	positionBits = 6
	checkBits    = 6
	positionMask = 1<<positionBits - 1
	checkMask    = (1<<checkBits - 1) << positionBits
	numberShift  = positionBits + checkBits

	// The table has between hintsOfLeaf and four times as many hints for each leaf.
	hintsOfLeaf = 32
)

// hint is the part of the table that a key shares with others.
type hint struct {
	at    *atomic.Uint32
	check uint32
}

func (h *hints) of(key []byte) hint {
	hash := maphash.Bytes(h.seed, key)
	return hint{&h.table[hash&uint64(len(h.table)-1)], uint32(hash>>32) & checkMask}
}

// place returns where a hint points. The leaf is nil, or one of the tree. The position may lie
// beyond its last mark.
func (h *hints) place(x hint) place {
	v := x.at.Load()
	if number := int(v >> numberShift); v&checkMask == x.check && number < len(h.leaves) {
		return place{h.leaves[number], int(v & positionMask)}
	}
	return place{}
}

func (x hint) set(p place) { x.at.Store(p.number<<numberShift | x.check | uint32(p.i)) }

// add gives a new leaf its number.
func (h *hints) add(l *leaf) {
	if last := len(h.free) - 1; last >= 0 {
		l.number = h.free[last]
		h.free = h.free[:last]
		h.leaves[l.number] = l
	} else {
		l.number = uint32(len(h.leaves))
		h.leaves = append(h.leaves, l)
	}
	h.fit()
}

func (h *hints) remove(l *leaf) {
	h.leaves[l.number] = nil
	h.free = append(h.free, l.number)
	h.fit()
}

// fit replaces the table if it is too small or too large for the leaves. A larger one begins with
// copies of the old hints.
func (h *hints) fit() {
	need := (len(h.leaves) - len(h.free)) * hintsOfLeaf
	if need <= len(h.table) && len(h.table) <= 4*need {
		return
	}
	old := h.table
	h.table = make([]atomic.Uint32, 1<<bits.Len(uint(need-1)))
	for i := 0; i < len(h.table) && len(old) > 0; i++ {
		h.table[i].Store(old[i&(len(old)-1)].Load())
	}
}

// bytes returns the size of the table. The numbers count with their leaves.
func (h *hints) bytes() int64 { return 4 * int64(len(h.table)) }
