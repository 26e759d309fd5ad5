package badger

import (
	"hash/maphash"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/clock/yield"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// lookupSteps is about how many keys a pass visits in the time of one lookup.
const lookupSteps = 10

// liveFilter tells of most dead entries of a value log that they are dead, without a lookup. It has
// one bit set for each key and version that was live when it was made. A nil filter knows nothing.
type liveFilter struct {
	seed maphash.Seed
	bits []uint32
}

func (f *liveFilter) place(key []byte, version uint64) (word *uint32, bit uint32) {
	h := maphash.Bytes(f.seed, key) ^ maphash.Comparable(f.seed, version)
	return &f.bits[h>>5%uint64(len(f.bits))], 1 << (h & 31)
}

func (f *liveFilter) mayBeLive(key []byte, version uint64) bool {
	if f == nil {
		return true
	}
	word, bit := f.place(key, version)
	return *word&bit != 0
}

// newLiveFilter makes a pass over all keys. It returns nil if that many lookups would cost less.
func (c *content) newLiveFilter(lookups int64, quit <-chan struct{}) (_ *liveFilter, err error) {
	keys, _ := c.keyCount()
	if keys >= lookups*lookupSteps {
		return nil, nil
	}
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	scan, err := c.beginScan(layout.DataStart, false)
	if err != nil {
		return nil, err
	}
	it := txn.NewIterator(badger.IteratorOptions{})
	defer it.Close()
	f := &liveFilter{maphash.MakeSeed(), make([]uint32, keys+layout.RingSize)}
	var others yield.Turn
	n := 0
	for it.Seek(layout.DataStart); it.Valid(); it.Next() {
		n++
		if n%politeKeys == 0 {
			others.Give()
		}
		if isClosed(quit) {
			return nil, errQuit
		}
		word, bit := f.place(it.Item().Key(), it.Item().Version())
		*word |= bit
	}
	return f, scan.verify(layout.DataStart, []byte{layout.MetaPrefix, 0xff})
}
