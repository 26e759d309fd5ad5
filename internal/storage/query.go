package storage

import (
	"bytes"
	"iter"
	"math/bits"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// Queries is the part of an engine that reads many keys in one call. It shows what Get shows.
type Queries interface {
	// GetMany is Get for several keys, all at one moment: a log entry is seen wholly or not at all.
	// A key with neither an entry nor a tombstone gets a tombstone with LSN 0. The error is
	// ErrTooMuch if the values have more than that many bytes.
	GetMany(keys []Key, bytes int) ([]Entry, error)
	// Select is Scan for any range and either direction.
	Select(slot cluster.Slot, q Query) (entries []Entry, more bool, err error)
	// Tally counts the entries that Select would return from some slots of one shard. It copies no
	// values. A key that stays during the call is counted once, any other at most once.
	Tally(q TallyQuery) (Tally, error)
}

// Key is a key with its slot.
type Key struct {
	Slot cluster.Slot
	Key  []byte
}

// Range is the keys k with From <= k < To. The zero value has all keys.
type Range struct {
	From   []byte
	To     []byte // nil: no bound
	Prefix []byte // all keys of the range begin with it
}

// PrefixRange returns the range of the keys with a prefix.
func PrefixRange(prefix []byte) Range {
	r := Range{From: prefix, Prefix: prefix}
	for i, b := range slices.Backward(prefix) {
		if b != 0xff {
			r.To = append(prefix[:i:i], b+1)
			break
		}
	}
	return r
}

// ThroughTag returns a key up to the end of its {tag}, or nil if it has none. All keys with that
// prefix are in one slot.
func ThroughTag(key []byte) []byte {
	if _, ok := cluster.PrefixSlot(key); !ok {
		return nil
	}
	open := bytes.IndexByte(key, '{')
	return key[:open+bytes.IndexByte(key[open:], '}')+1]
}

// Between returns the part of the range with from <= k < to. nil is no bound.
func (r Range) Between(from, to []byte) Range {
	if bytes.Compare(from, r.From) > 0 {
		r.From = from
	}
	if to != nil && (r.To == nil || bytes.Compare(to, r.To) < 0) {
		r.To = to
	}
	return r
}

// After returns what is left of the range when a scan has passed a key. An empty key leaves it all.
func (r Range) After(key []byte, reverse bool) Range {
	switch {
	case len(key) == 0:
		return r
	case reverse:
		return r.Between(nil, key)
	}
	return r.Between(append(slices.Clip(key), 0), nil)
}

// Through returns the part of the range that a scan passes up to a key, with that key.
func (r Range) Through(key []byte, reverse bool) Range {
	if reverse {
		return r.Between(key, nil)
	}
	return r.Between(nil, append(slices.Clip(key), 0))
}

// Has reports whether a key is in the range.
func (r *Range) Has(key []byte) bool {
	return bytes.Compare(key, r.From) >= 0 && (r.To == nil || bytes.Compare(key, r.To) < 0)
}

// IsEmpty reports whether no key lies within the bounds.
func (r *Range) IsEmpty() bool { return r.To != nil && bytes.Compare(r.From, r.To) >= 0 }

// IsAll reports whether the range has no bounds.
func (r *Range) IsAll() bool { return len(r.From) == 0 && r.To == nil }

// Query asks for one page of a slot. Limit and Bytes end the page as they do in Engine.Scan.
type Query struct {
	Range
	Reverse  bool
	KeysOnly bool // Value is nil, and does not count for Bytes
	// Candidates, with KeysOnly, says that the caller checks each key by itself. The page may then
	// have keys that are gone, and may lack all of an entry but its key.
	Candidates   bool
	Limit, Bytes int
}

// ScanQuery returns the query that the arguments of Engine.Scan stand for.
func ScanQuery(prefix, after []byte, limit, bytes int) Query {
	return Query{Range: PrefixRange(prefix).After(after, false), Limit: limit, Bytes: bytes}
}

// TallyQuery tells which entries to count.
type TallyQuery struct {
	Range
	Shard cluster.Shard
	Mask  uint64 // a bit for each slot of the shard, the lowest for the first
	Now   int64  // entries that expire up to this time (Unix ms) are listed, and not counted
	Limit int    // the engine may stop when it has counted so many; at least 1
}

// Slots yields the slots of the mask, in ascending order.
func (q *TallyQuery) Slots() iter.Seq[cluster.Slot] {
	return func(yield func(cluster.Slot) bool) {
		first := cluster.Slot(q.Shard) * cluster.SlotsPerShard
		for m := q.Mask; m != 0; m &= m - 1 {
			if !yield(first + cluster.Slot(bits.TrailingZeros64(m))) {
				return
			}
		}
	}
}

// Tally is the result of a count.
type Tally struct {
	Count   int
	Expired []Key
	// GaveUp: more entries have expired than are worth listing. The other fields are incomplete.
	GaveUp bool
}

// MaxExpired is how many expired entries a Tally lists.
const MaxExpired = 256

// Add notes an entry of the query's range. It reports whether the count has to go on.
func (t *Tally) Add(q *TallyQuery, slot cluster.Slot, key []byte, expiresAt int64) bool {
	switch {
	case expiresAt == 0 || expiresAt > q.Now:
		t.Count++
	case len(t.Expired) < MaxExpired:
		t.Expired = append(t.Expired, Key{slot, bytes.Clone(key)})
	default:
		t.GaveUp = true
	}
	return !t.Done(q)
}

// Done reports whether counting further is of no use.
func (t *Tally) Done(q *TallyQuery) bool { return t.GaveUp || t.Count >= q.Limit }
