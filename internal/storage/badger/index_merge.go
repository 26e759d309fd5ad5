package badger

import (
	"bytes"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/yield"
)

// A build merges the slots in rounds. Each round takes the next keys of every slot, up to a bound
// that falls while it reads. A heap with the next key of each slot would need fewer seeks, but with
// the longest keys it would take half a gigabyte.

const (
	// roundBytes bounds the memory of a round. Each key counts keyOverhead more than its length.
	roundBytes  = 8 << 20
	keyOverhead = 32
	// firstQuota suits short keys that are spread over all slots.
	firstQuota = 32
)

// round holds all live keys of a range, as keys of the index.
type round struct {
	keyRange
	keys [][]byte
	size int
	// quota is how many keys the round reads of one slot. The next key there becomes its bound.
	quota  int
	wasCut bool // it had to give up keys for lack of space
	others yield.Turn
}

// follow returns the round that comes next. Its quota is one that should about fill it.
func (r *round) follow() *round {
	quota := r.quota
	switch {
	case r.wasCut:
		quota = max(quota/2, 1)
	case r.size < roundBytes/8:
		quota = min(quota*4, roundBytes/keyOverhead)
	}
	return &round{keyRange: keyRange{r.to, layout.IndexEnd}, quota: quota}
}

// readShard adds the keys of a shard, as readers see it now.
func (r *round) readShard(c *content, s cluster.Shard) (err error) {
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	first := cluster.Slot(s) * cluster.SlotsPerShard
	c.mu.RLock()
	seq, counts := c.readSeq.Load(), [cluster.SlotsPerShard]int32(c.stats.Counts[first:])
	c.mu.RUnlock()
	if counts == [cluster.SlotsPerShard]int32{} {
		return nil
	}
	txn := c.read(seq)
	defer txn.Discard()
	it := c.iterate(txn, s, badger.IteratorOptions{Prefix: layout.ShardPrefix(s)})
	defer it.Close()
	for i, n := range counts {
		if n > 0 {
			r.readSlot(it, first+cluster.Slot(i))
		}
	}
	r.others.Give()
	return nil
}

func (r *round) readSlot(it *badger.Iterator, slot cluster.Slot) {
	it.Seek(layout.Key(nil, slot, r.from[1:]))
	for n := 1; it.Valid() && layout.SlotOf(it.Item().Key()) == slot; {
		x := it.Item()
		if layout.IsHidden(x.Key()) {
			it.Seek(layout.PrefixEnd(layout.HiddenPrefix(slot)))
			continue
		}
		key := layout.IndexKey(x.Key()[layout.SlotSize:])
		if bytes.Compare(key, r.to) >= 0 {
			return
		}
		if n > r.quota {
			r.to = key
			return
		}
		if x.UserMeta()&layout.FlagTombstone == 0 {
			r.keys, r.size = append(r.keys, key), r.size+len(key)+keyOverhead
		}
		if r.size > roundBytes {
			r.trim(roundBytes / 2)
		}
		if n++; n%(8*politeKeys) == 0 {
			r.others.Give()
		}
		it.Next()
	}
}

// trim sorts the keys. It keeps those below the bound, and lowers that until they fit into space.
func (r *round) trim(space int) {
	r.keys = slices.DeleteFunc(r.keys, func(key []byte) bool {
		return bytes.Compare(key, r.to) >= 0
	})
	slices.SortFunc(r.keys, bytes.Compare)
	r.size = 0
	for i, key := range r.keys {
		if r.size > space {
			r.to, r.keys, r.wasCut = key, slices.Delete(r.keys, i, len(r.keys)), true
			return
		}
		r.size += len(key) + keyOverhead
	}
}

const (
	// A step of a build changes up to stepKeys keys with about stepBytes, and passes up to
	// stepPasses. Writers can commit between two steps.
	stepKeys   = 512
	stepBytes  = 64 << 10
	stepPasses = 16 * stepKeys
)

// indexStep is what one transaction of a build corrects.
type indexStep struct {
	fixes []indexFix
	size  int
	taken int    // how many of the round's keys it covers
	next  []byte // where the next step begins
}

// indexFix is a key that the index lacks, or has in error.
type indexFix struct {
	key   []byte
	lives bool
}

func (s *indexStep) fix(key []byte, lives bool) {
	s.fixes, s.size = append(s.fixes, indexFix{key, lives}), s.size+len(key)
}

// compare returns the next step: the first differences between the round and the index.
func (r *round) compare(c *content) (s indexStep, err error) {
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	w := walkIndex(txn, r.keyRange, false)
	defer w.it.Close()
	for n, more := 0, w.next(); more || s.taken < len(r.keys); n++ {
		key := w.key
		lives := s.taken < len(r.keys) && (!more || bytes.Compare(r.keys[s.taken], key) <= 0)
		if lives {
			key = r.keys[s.taken]
		}
		if n == stepPasses || len(s.fixes) == stepKeys || s.size >= stepBytes {
			s.next = bytes.Clone(key)
			return s, nil
		}
		met := more && bytes.Equal(key, w.key)
		switch indexed := met && w.live; {
		case lives && !indexed:
			s.fix(key, true)
		case indexed && !lives:
			s.fix(bytes.Clone(key), false)
		}
		if lives {
			s.taken++
		}
		if met {
			more = w.next()
		}
	}
	s.next = r.to
	return s, nil
}
