package read

import (
	"bytes"
	"fmt"
	"math"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// pageQuery asks for one page of a scan.
type pageQuery struct {
	read             request.ReadOptions
	prefix, from, to []byte
	slot, last       int    // the first and the last slot, in the scan's direction
	after            []byte // cursor in the first slot
	limit            int
	lastsUntil       int64 // see request.ScanOptions

	reverse, keysOnly, candidates, count bool
	// sorted: the page is in key order, and of these slots. slot is the first of them. The cursor
	// is part of the bounds.
	sorted   bool
	slots    cluster.SlotSet
	anyGroup bool // see forgetForeignVersion

	pack *packing // if set, a page from this node's cache goes there; another node is not told
}

// firstPage checks the options, and returns the query with which the scan begins, without a limit.
func firstPage(o *request.ScanOptions, prefix []byte) (pageQuery, error) {
	longest := max(len(prefix), len(o.After), len(o.From), len(o.To))
	if longest > record.MaxKey || o.Slot >= cluster.NumSlots {
		return pageQuery{}, fmt.Errorf("%w: prefix, bound, cursor or slot of a scan",
			kverr.ErrInvalid)
	}
	q := pageQuery{
		read: o.ReadOptions, last: cluster.NumSlots - 1, after: o.After,
		reverse: o.Reverse, keysOnly: o.KeysOnly, count: o.Count,
		candidates: o.Candidates, lastsUntil: o.LastsUntil,
		// The caller may use its buffers again while it reads the entries.
		prefix: bytes.Clone(prefix), from: bytes.Clone(o.From), to: bytes.Clone(o.To),
	}
	if q.reverse {
		q.slot, q.last = q.last, q.slot
	}
	if o.Sorted {
		q.sortByKey(o)
	}
	if len(q.after) > 0 {
		q.slot = int(cluster.KeySlot(q.after))
	}
	if o.Slot >= 0 {
		q.slot, q.last = o.Slot, o.Slot
	} else if only, ok := cluster.PrefixSlot(prefix); ok { // all its keys are in one slot
		if q.last = int(only); q.slot != q.last && q.reaches(q.slot) {
			q.slot, q.after = q.last, nil
		}
	}
	return q, o.Check()
}

// sortByKey makes the query one in key order. It stays in the default order where that is the same,
// or makes no difference to a count.
func (q *pageQuery) sortByKey(o *request.ScanOptions) {
	bounds := storage.Range{From: q.from, To: q.to}.After(bytes.Clone(q.after), q.reverse)
	q.from = bounds.From
	q.to = bounds.To
	q.after = nil
	q.anyGroup = true
	_, tagged := cluster.PrefixSlot(q.prefix)
	q.sorted = !tagged && o.Slot < 0 && !o.Count && !o.AnyOrder
}

// step returns what leads from one slot to the next.
func (q *pageQuery) step() int {
	if q.reverse {
		return -1
	}
	return 1
}

// reaches reports whether a slot is not beyond the last one.
func (q *pageQuery) reaches(slot int) bool { return (q.last-slot)*q.step() >= 0 }

// lastIn returns how far the query can go from its first slot without leaving a set that has it.
func (q *pageQuery) lastIn(slots cluster.SlotSet) int {
	for first, last := range slots.Ranges() {
		switch {
		case int(last) < q.slot:
		case q.reverse:
			return max(int(first), q.last)
		default:
			return min(int(last), q.last)
		}
	}
	return q.slot
}

// query returns what the store is asked for, without regard to slots and the cursor.
func (q *pageQuery) query() storage.Query {
	return storage.Query{Range: q.keys(), Reverse: q.reverse, KeysOnly: q.keysOnly,
		Candidates: q.candidates, Limit: q.limit, Bytes: PageBytes}
}

// keys returns the range that the scan reads in each slot, without regard to the cursor.
func (q *pageQuery) keys() storage.Range {
	return storage.PrefixRange(q.prefix).Between(q.from, q.to)
}

// maxLimit returns how many entries one page may stand for.
func (q *pageQuery) maxLimit() int {
	switch {
	case q.count:
		return math.MaxInt
	case q.keysOnly:
		return pageKeys
	}
	return pageItems
}
