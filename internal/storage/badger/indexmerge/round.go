package indexmerge

import (
	"bytes"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/yield"
)

const (
	// RoundBytes bounds the memory of a round. Each key counts keyOverhead more than its length.
	RoundBytes  = 8 << 20
	keyOverhead = 32
	// FirstQuota suits short keys that are spread over all slots.
	FirstQuota = 32
	// politeKeys is how many keys a round reads before it lets others run.
	politeKeys = 256
)

// Round holds all live keys of a range, as keys of the index.
type Round struct {
	from, to []byte // to itself is not in the range
	keys     [][]byte
	size     int
	// quota is how many keys the round reads of one slot. The next key there becomes its bound.
	quota  int
	wasCut bool // it had to give up keys for lack of space
	others yield.Turn
}

// NewRound returns a round that begins at a key of the index.
func NewRound(from []byte) *Round {
	return &Round{from: from, to: layout.IndexEnd, quota: FirstQuota}
}

// AtEnd reports whether the round begins behind all keys.
func (r *Round) AtEnd() bool { return bytes.Equal(r.from, layout.IndexEnd) }

// Read calls read for each shard, which has to call ReadShard. After an error it may be repeated.
func (r *Round) Read(read func(cluster.Shard) error) error {
	r.keys, r.size = nil, 0
	for s := range cluster.NumShards {
		if err := read(cluster.Shard(s)); err != nil {
			return err
		}
	}
	r.trim(RoundBytes)
	return nil
}

// Len returns how many keys the round holds.
func (r *Round) Len() int { return len(r.keys) }

// Bound returns the first key that is beyond the round.
func (r *Round) Bound() []byte { return r.to }

// Advance drops the keys of a step that was committed. It returns the round that has the next step.
// That is a new one, which has yet to be read, if this one has ended.
func (r *Round) Advance(s *Step) *Round {
	if r.from, r.keys = s.Next, r.keys[s.Taken:]; bytes.Equal(r.from, r.to) {
		return r.follow()
	}
	return r
}

// follow returns the round that comes next. Its quota is one that should about fill it.
func (r *Round) follow() *Round {
	quota := r.quota
	switch {
	case r.wasCut:
		quota = max(quota/2, 1)
	case r.size < RoundBytes/8:
		quota = min(quota*4, RoundBytes/keyOverhead)
	}
	return &Round{from: r.to, to: layout.IndexEnd, quota: quota}
}

// ReadShard adds the keys of a shard. counts has the number of entries in each of its slots.
func (r *Round) ReadShard(it *badger.Iterator, s cluster.Shard, counts []int32) {
	for i, n := range counts {
		if n > 0 {
			r.readSlot(it, cluster.Slot(int(s)*cluster.SlotsPerShard+i))
		}
	}
	r.others.Give()
}

func (r *Round) readSlot(it *badger.Iterator, slot cluster.Slot) {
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
		if r.size > RoundBytes {
			r.trim(RoundBytes / 2)
		}
		if n++; n%politeKeys == 0 {
			r.others.Give()
		}
		it.Next()
	}
}

// trim sorts the keys. It keeps those below the bound, and lowers that until they fit into space.
func (r *Round) trim(space int) {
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
	// A step of a build changes up to StepKeys keys with about stepBytes, and passes up to
	// stepPasses. Writers can commit between two steps.
	StepKeys   = 512
	stepBytes  = 64 << 10
	stepPasses = 16 * StepKeys
)

// Step is what one transaction of a build corrects.
type Step struct {
	Fixes []Fix
	size  int
	Taken int    // how many of the round's keys it covers
	Next  []byte // where the next step begins
}

// Fix is a key that the index lacks, or has in error.
type Fix struct {
	Key   []byte
	Lives bool
}

func (s *Step) fix(key []byte, lives bool) {
	s.Fixes, s.size = append(s.Fixes, Fix{key, lives}), s.size+len(key)
}

// Compare returns the next step: the first differences between the round and the index.
func (r *Round) Compare(txn *badger.Txn) (s Step) {
	w := NewWalk(txn, r.from, r.to, false)
	defer w.Close()
	for n, more := 0, w.Next(); more || s.Taken < len(r.keys); n++ {
		key := w.Key
		lives := s.Taken < len(r.keys) && (!more || bytes.Compare(r.keys[s.Taken], key) <= 0)
		if lives {
			key = r.keys[s.Taken]
		}
		if n == stepPasses || len(s.Fixes) == StepKeys || s.size >= stepBytes {
			s.Next = bytes.Clone(key)
			return s
		}
		met := more && bytes.Equal(key, w.Key)
		switch indexed := met && w.Live; {
		case lives && !indexed:
			s.fix(key, true)
		case indexed && !lives:
			s.fix(bytes.Clone(key), false)
		}
		if lives {
			s.Taken++
		}
		if met {
			more = w.Next()
		}
	}
	s.Next = r.to
	return s
}
