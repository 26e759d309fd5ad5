package backup

import (
	"hash/maphash"
	"math/bits"
	"sync/atomic"

	"github.com/hessonite/kv/internal/storage/record"
)

const (
	// With two bytes for each key, a filter errs for about one key of 200.
	filterBytesPerKey = 2
	// minFilterBytes leaves room for a store that was almost empty at its full backup.
	minFilterBytes = 256 << 10
)

// keyFilter is a Bloom filter. It may take a key for one that it has, but never misses one. It is
// safe for concurrent use.
type keyFilter struct {
	seed  maphash.Seed
	words []atomic.Uint64
	keys  atomic.Int64 // about how many it has
}

func newKeyFilter(keys int64) *keyFilter {
	size := max(keys*filterBytesPerKey, minFilterBytes)
	return &keyFilter{seed: maphash.MakeSeed(), words: make([]atomic.Uint64, size/8+1)}
}

// place returns the five bits of a key. They are in one word, so a key costs one access to memory.
func (f *keyFilter) place(key []byte) (word *atomic.Uint64, mask uint64) {
	hash := maphash.Bytes(f.seed, key)
	for i := range 5 {
		mask |= 1 << (hash >> (6 * i) & 63)
	}
	at, _ := bits.Mul64(hash, uint64(len(f.words)))
	return &f.words[at], mask
}

func (f *keyFilter) mayHave(key []byte) bool {
	word, mask := f.place(key)
	return word.Load()&mask == mask
}

// addEntries adds the keys of a block, but not those of its tombstones.
func (f *keyFilter) addEntries(block []byte) error {
	added := int64(0)
	err := eachRecord(block, func(r record.Record, _ []byte) {
		if r.Tombstone {
			return
		}
		if word, mask := f.place(r.Key); word.Load()&mask != mask {
			word.Or(mask)
			added++
		}
	})
	f.keys.Add(added)
	return err
}

// suits reports whether the filter is still of use for a store with so many keys.
func (f *keyFilter) suits(keys int64) bool {
	return max(keys, f.keys.Load()) <= 2*8*int64(len(f.words))/filterBytesPerKey
}

// eachRecord calls f with each record of a block, and its encoding.
func eachRecord(block []byte, f func(r record.Record, encoded []byte)) error {
	for len(block) > 0 {
		r, size, err := record.Decode(block)
		if err != nil {
			return err
		}
		f(r, block[:size])
		block = block[size:]
	}
	return nil
}
