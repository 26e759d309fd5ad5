package memory

import (
	"math"
	"slices"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// This file has both ends of the revert of a shard. See storage.Divergence.

// offsetsOf returns where the records of some keys are: their offsets, by the numbers of their
// blocks. A slot's cutoff brings all receipts of the slot with it.
func (t *table) offsetsOf(keys []storage.Key) map[uint32][]uint32 {
	if len(keys) == 0 {
		return nil
	}
	offsets := map[uint32][]uint32{}
	add := func(key []byte) {
		if refs, i, ok := t.find(t.hash(key), key); ok {
			block := refs[i].number()
			offsets[block] = append(offsets[block], uint32(refs[i].offset()))
		}
	}
	for _, k := range keys {
		add(k.Key)
		if record.IsCutoff(k.Slot, k.Key) {
			for _, receipt := range t.hidden.keys(k.Slot, math.MaxInt) {
				add(receipt)
			}
		}
	}
	return offsets
}

// asked reports whether the record at an offset was asked for. p.also must be sorted.
func (p *part) asked(offset int) bool {
	if len(p.also) == 0 {
		return false
	}
	_, found := slices.BinarySearch(p.also, uint32(offset))
	return found
}

// removeKeys removes the entries and tombstones of some keys without a trace.
func (t *table) removeKeys(keys []storage.Key) {
	for _, k := range keys {
		if refs, i, ok := t.find(t.hash(k.Key), k.Key); ok {
			t.remove(i, refs[i])
		}
	}
}

// unlistTombstones empties the index of tombstones, and returns its items that are not stale.
//
// The index must be ordered by LSN. A revert breaks that order in two ways: old tombstones come
// back, and stale items have higher LSNs than the next tombstones will have. So the install lists
// all tombstones again.
func (t *table) unlistTombstones() (valid []tombstoneRef) {
	for t.tombstones.n > 0 {
		it := t.tombstones.first()
		if _, _, ok := t.tombstone(it); ok {
			valid = append(valid, it)
		}
		t.bypass()
	}
	return valid
}
