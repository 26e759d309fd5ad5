package query

import (
	"bytes"
	"hash/maphash"
	"math/bits"
	"slices"
	"sync"

	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/bulkread"
	"github.com/hessonite/kv/internal/table/keypart"
)

// This file has the memory of a plan. Making it anew would cost a screen as much as its reads.

// buffers is the memory that one plan after the other uses.
type buffers struct {
	ranges []*bulkread.Range
	taken  int // of the ranges
	set    idSet
	keys   [][]byte // of one record in one index
	ranks  []string // of one record
	toRead []int    // places in a batch
	id     []byte   // of a record that is read
	plain  []byte   // an ID without its hash tag
}

// maxPooled is the most bytes of keys that wait for the next plan.
const maxPooled = 8 << 20

var idleBuffers = sync.Pool{New: func() any { return new(buffers) }}

func takeBuffers() *buffers { return idleBuffers.Get().(*buffers) }

// release leaves the buffers to the next plan, unless they have grown too large.
func (b *buffers) release() {
	size := 0
	for _, rg := range b.ranges {
		size += rg.Keys.Size()
	}
	if size <= maxPooled && len(b.ranges) <= table.ScanPage {
		clear(b.keys[:cap(b.keys)]) // they would keep a record alive
		b.taken = 0
		idleBuffers.Put(b)
	}
}

// newRange returns a zero Range.
func (b *buffers) newRange() *bulkread.Range {
	if b.taken == len(b.ranges) {
		b.ranges = append(b.ranges, new(bulkread.Range))
	}
	rg := b.ranges[b.taken]
	b.taken++
	*rg = bulkread.Range{Keys: rg.Keys}
	rg.Keys.Reset()
	return rg
}

func (b *buffers) newList() *bulkread.List { return &b.newRange().Keys }

// untagged returns a stored ID without its hash tag, as keypart.Untagged does, but mostly without
// allocating. The next call may overwrite its result.
func (b *buffers) untagged(stored []byte) []byte {
	if !table.HasPrefix(stored, "{") {
		return stored
	}
	first, rest, _ := bytes.Cut(stored[1:], []byte("}"))
	if bytes.IndexByte(first, '|') >= 0 { // an escape, which is rare
		return []byte(keypart.Untagged(string(stored)))
	}
	b.plain = append(b.plain[:0], first...)
	b.plain = append(b.plain, rest...)
	return b.plain
}

// idSet finds the IDs of a list by their hashes. It copies none of them.
type idSet struct {
	ids   *bulkread.List
	flags []idFlags // for each of the list
	// A slot is 0, or has a place in the list plus one. The bits that no place needs are those of
	// the ID's hash. So a lookup seldom compares with another ID, which would miss the processor's
	// cache.
	slots []uint32
	left  int // how many are not removed
}

// idFlags is what a plan knows about a candidate.
type idFlags uint8

const (
	doubtful idFlags = 1 << iota // a term lists it, but only its record can tell whether rightly
	tested                       // its record has met all conditions
	removed
	met // only during keep
)

var idSeed = maphash.MakeSeed()

// newSet returns the set of the IDs in a list, which has flags in the place of expiries. An ID may
// be in the list several times. It overwrites the set of the last call.
func (b *buffers) newSet(ids *bulkread.List) *idSet {
	s := &b.set
	count := ids.Len()
	*s = idSet{
		ids:   ids,
		flags: zeroed(s.flags, count),
		slots: zeroed(s.slots, 1<<bits.Len(uint(2*count))),
	}
	for i := range count {
		slot, tag := s.slot(ids.At(i))
		if *slot == 0 {
			*slot = tag | uint32(i+1)
			s.left++
		} else {
			s.flags[i] = removed
		}
		s.flags[s.placeIn(*slot)] |= idFlags(ids.ExpiresAt(i))
	}
	return s
}

// zeroed returns so many zero elements, in the memory of old if that has room.
func zeroed[E any](old []E, size int) []E {
	fresh := slices.Grow(old[:0], size)[:size]
	clear(fresh)
	return fresh
}

// slot returns the slot that has an ID, or would get it, and the bits of the hash for that slot.
func (s *idSet) slot(id []byte) (_ *uint32, tag uint32) {
	hash := uint32(maphash.Bytes(idSeed, id))
	mask := uint32(len(s.slots) - 1)
	tag = hash &^ mask
	for ; ; hash++ {
		slot := &s.slots[hash&mask]
		if *slot == 0 || (*slot&^mask == tag && bytes.Equal(s.ids.At(s.placeIn(*slot)), id)) {
			return slot, tag
		}
	}
}

// placeIn returns the place in the list that a slot has, or -1 for an empty slot.
func (s *idSet) placeIn(slot uint32) int { return int(slot&uint32(len(s.slots)-1)) - 1 }

// find returns the place of an ID in the list, or -1 if the set lacks it.
func (s *idSet) find(id []byte) int {
	slot, _ := s.slot(id)
	i := s.placeIn(*slot)
	if i >= 0 && s.has(i) {
		return i
	}
	return -1
}

func (s *idSet) has(i int) bool { return s.flags[i]&removed == 0 }

func (s *idSet) remove(i int) {
	s.flags[i] |= removed
	s.left--
}

// keep removes the IDs that another list lacks, and adds its flags to the rest.
func (s *idSet) keep(other *bulkread.List) {
	for j := range other.Len() {
		if i := s.find(other.At(j)); i >= 0 {
			s.flags[i] |= met | idFlags(other.ExpiresAt(j))
		}
	}
	for i, flags := range s.flags {
		s.flags[i] &^= met
		if flags&(met|removed) == 0 {
			s.remove(i)
		}
	}
}
