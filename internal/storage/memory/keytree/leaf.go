package keytree

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sync"
)

const (
	// A leaf is searched from its start, which limits its size. Long keys may exceed maxBytes:
	// otherwise most of their inserts would split a leaf.
	maxKeys  = 128
	maxBytes = 2 << 10
	fewKeys  = 24
	// leafOverhead is about how many bytes a leaf and its share of the inner nodes take.
	leafOverhead = 136
)

// leaf holds the keys between two bounds that never change. Each key is an item: how many bytes it
// shares with the key before, how many follow (both as uvarints), and those bytes.
type leaf struct {
	mu   sync.RWMutex
	data []byte
	keys int
	gone bool // other leaves have replaced it
}

func (l *leaf) full() bool {
	return l.keys > maxKeys || l.keys > fewKeys && len(l.data) > maxBytes
}

func (l *leaf) sparse() bool {
	return l.keys < fewKeys/4 || l.keys < maxKeys/4 && len(l.data) < maxBytes/4
}

// item decodes the item at an offset. next is the offset of the one behind it.
func (l *leaf) item(off int) (shared int, suffix []byte, next int) {
	a := uint64(l.data[off])
	b := uint64(l.data[off+1])
	start := off + 2
	if a|b >= 0x80 {
		var n, m int
		a, n = binary.Uvarint(l.data[off:])
		b, m = binary.Uvarint(l.data[off+n:])
		start = off + n + m
	}
	next = start + int(b)
	return int(a), l.data[start:next], next
}

// header is room for the two numbers of an item.
type header [2 * binary.MaxVarintLen32]byte

func (h *header) of(shared, rest int) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(h[:0], uint64(shared)), uint64(rest))
}

// common returns the length of the common prefix.
func common(a, b []byte) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

// spot is where a key is in a leaf, or where it belongs.
type spot struct {
	off           int // of the first item that is not less than the key
	rank          int // how many items are less
	before, after int // bytes that the key shares with the item before off, and the one at off
	found         bool
}

// seek finds the spot of a key. It passes most items by their header: one that shares more with
// its predecessor than the key does is less than the key too.
func (l *leaf) seek(key []byte) spot {
	data := l.data
	off := 0
	rank := 0
	matched := 0
	for ; off < len(data); rank++ {
		if a, b := data[off], data[off+1]; a|b < 0x80 && int(a) > matched {
			off += 2 + int(b)
			continue
		}
		shared, suffix, next := l.item(off)
		if shared < matched {
			return spot{off, rank, matched, shared, false}
		}
		if shared == matched {
			rest := key[matched:]
			n := common(suffix, rest)
			if n == len(rest) || n < len(suffix) && suffix[n] > rest[n] {
				return spot{off, rank, matched, matched + n, n == len(suffix)}
			}
			matched += n
		}
		off = next
	}
	return spot{off: off, rank: rank, before: matched}
}

// add inserts a key, and reports whether it is new.
func (l *leaf) add(key []byte) bool {
	s := l.seek(key)
	if s.found {
		return false
	}
	var own, other header
	end, follower := s.off, other[:0]
	if s.off < len(l.data) { // the next item may share more with this key than with the one before
		shared, suffix, next := l.item(s.off)
		rest := shared + len(suffix) - s.after
		end, follower = next-rest, other.of(s.after, rest)
	}
	l.replace(s.off, end, own.of(s.before, len(key)-s.before), key[s.before:], follower)
	l.keys++
	return true
}

// remove deletes a key, and reports whether it was there.
func (l *leaf) remove(key []byte) bool {
	s := l.seek(key)
	if !s.found {
		return false
	}
	var h header
	var follower, inherited []byte
	_, _, end := l.item(s.off)
	if end < len(l.data) {
		if shared, suffix, next := l.item(end); shared > s.before {
			inherited = key[s.before:shared]
			end, follower = next-len(suffix), h.of(s.before, len(inherited)+len(suffix))
		}
	}
	l.replace(s.off, end, follower, inherited, nil)
	l.keys--
	return true
}

// replace puts three parts in the place of data[from:to]. It keeps the capacity near the length.
func (l *leaf) replace(from, to int, a, b, c []byte) {
	old, n := l.data, len(a)+len(b)+len(c)
	size := len(old) - (to - from) + n
	if size > cap(old) || size < cap(old)/2 {
		l.data = append(slices.Grow([]byte(nil), size+size/8), old[:from]...)
	}
	l.data = l.data[:size]
	copy(l.data[from+n:], old[to:])
	from += copy(l.data[from:], a)
	from += copy(l.data[from:], b)
	copy(l.data[from:], c)
}

// halves returns two new leaves with the keys of l, and the shortest bound between them.
func (l *leaf) halves() (left, right *leaf, bound []byte) {
	key := make([]byte, 0, 64)
	var shared, off, next int
	for range l.keys/2 + 1 {
		var suffix []byte
		off = next
		shared, suffix, next = l.item(off)
		key = append(key[:shared], suffix...)
	}
	var h header
	left = &leaf{data: bytes.Clone(l.data[:off]), keys: l.keys / 2}
	right = &leaf{data: slices.Concat(h.of(0, len(key)), key, l.data[next:]),
		keys: l.keys - left.keys}
	return left, right, bytes.Clone(key[:shared+1])
}

// join returns a new leaf with the keys of l and of its right neighbour.
func (l *leaf) join(right *leaf) *leaf {
	if right.keys == 0 {
		return &leaf{data: l.data, keys: l.keys}
	}
	_, first, next := right.item(0)
	shared := l.seek(first).before
	var h header
	data := slices.Concat(l.data, h.of(shared, len(first)-shared),
		first[shared:], right.data[next:])
	return &leaf{data: data, keys: l.keys + right.keys}
}

// ascend calls f with the keys in [from, to). It returns false if the walk has ended.
func (l *leaf) ascend(from, to []byte, f func([]byte) bool) bool {
	s := l.seek(from)
	key := append(make([]byte, 0, 64), from[:s.before]...)
	for off := s.off; off < len(l.data); {
		shared, suffix, next := l.item(off)
		key, off = append(key[:shared], suffix...), next
		if to != nil && bytes.Compare(key, to) >= 0 || !f(key) {
			return false
		}
	}
	return true
}

// descend is ascend from the last key to the first.
func (l *leaf) descend(from, to []byte, f func([]byte) bool) bool {
	first, end := l.seek(from).rank, len(l.data)
	if to != nil {
		end = l.seek(to).off
	}
	offs := make([]int, 0, maxKeys)
	for off := 0; off < end; _, _, off = l.item(off) {
		offs = append(offs, off)
	}
	key := make([]byte, 0, 64) // between the turns, what the next key shares with the last
	for i := len(offs) - 1; i >= first; i-- {
		shared, suffix, _ := l.item(offs[i])
		known, size := len(key), shared+len(suffix)
		key = slices.Grow(key, size-known)[:size]
		for j, lacking := i, size; lacking > known; j-- { // the items before have the rest
			if at, part, _ := l.item(offs[j]); at < lacking {
				copy(key[at:lacking], part)
				lacking = at
			}
		}
		if !f(key) {
			return false
		}
		key = key[:shared]
	}
	return true
}
