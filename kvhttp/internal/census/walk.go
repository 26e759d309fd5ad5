package census

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admin"
	"github.com/hessonite/kv/internal/table/keypart"
)

// countsInAWalk bounds what a walk counts in all, in units of Effort.Count.
const countsInAWalk = 5

// walker goes through the records of a table slot by slot. It reads pages of keys. If a page ends
// within a partition, it has that one counted where it is stored, and goes on behind it.
type walker struct {
	*table
	slot    cluster.Slot // of the last key
	seen    int64        // records so far
	before  int64        // those of them in earlier slots
	biggest int64        // records of the largest partition in earlier slots

	open    admin.PartitionReport // of the last key
	counted bool                  // open is complete
	largest []admin.PartitionReport
}

// walk finds the largest partitions, and estimates the records if there were too many to count.
func (t *table) walk() error {
	w := walker{table: t}
	var cursor []byte
	var err error
	for range t.Pages {
		if cursor, err = w.page(cursor); err != nil {
			return err
		} else if cursor == nil || w.seen >= countsInAWalk*int64(t.Count) {
			break
		}
	}
	w.closePartition()
	r, searched := &t.report, 1.0
	switch {
	case cursor == nil && r.RecordsEstimated:
		r.Records, r.RecordsEstimated = w.seen, r.Capped
	case cursor != nil:
		searched = float64(w.slot) / cluster.NumSlots
		if r.RecordsEstimated && w.slot > 0 {
			// One huge partition says nothing about the other slots.
			guess := w.biggest + int64(float64(w.before-w.biggest)/searched)
			r.Records = rounded(max(r.Records, w.seen, guess))
		} else if r.RecordsEstimated {
			r.Capped = true
		}
	}
	r.Capped = r.Capped && r.RecordsEstimated
	if r.Largest = w.largest[:min(len(w.largest), t.Partitions)]; len(r.Largest) > 0 {
		r.Searched = searched
	}
	return nil
}

// page reads the keys behind a cursor. It returns the next cursor, or nil at the table's end.
func (w *walker) page(cursor []byte) (next []byte, err error) {
	keys := 0
	for it, err := range w.n.Scan(w.ctx, []byte(w.keys.Records()), kv.KeysOnly(), kv.After(cursor),
		kv.Limit(w.PageSize)) {
		if err != nil {
			return nil, err
		}
		keys, next = keys+1, it.Key
		w.add(it.Key)
	}
	if keys < w.PageSize {
		return nil, nil
	} else if w.open.Prefix == "" || w.counted {
		return next, nil
	}
	w.seen -= w.open.Records
	w.open.Records, w.open.Capped, err = w.count(w.open.Prefix)
	w.seen, w.counted = w.seen+w.open.Records, true
	w.report.Capped = w.report.Capped || w.open.Capped
	return []byte(w.open.Prefix + "\xff\xff\xff\xff"), err
}

func (w *walker) add(key []byte) {
	prefix := ""
	if id := string(key[len(w.keys.Records()):]); keypart.IsTagged(id) {
		tag, _, _ := strings.Cut(id, "}")
		prefix = w.keys.Records() + tag + "}"
	}
	if prefix != w.open.Prefix {
		w.closePartition()
		w.open.Prefix = prefix
	} else if w.counted {
		return // its ID sorts behind the cursor
	}
	if slot := cluster.KeySlot(key); slot != w.slot {
		w.slot, w.before = slot, w.seen
		if len(w.largest) > 0 {
			w.biggest = w.largest[0].Records
		}
	}
	w.seen++
	w.open.Records++
}

func (w *walker) closePartition() {
	if p := w.open; p.Prefix != "" {
		p.Name = nameOf(p.Prefix[len(w.keys.Records()):])
		at, _ := slices.BinarySearchFunc(w.largest, p, func(a, b admin.PartitionReport) int {
			return cmp.Or(cmp.Compare(b.Records, a.Records), cmp.Compare(a.Prefix, b.Prefix))
		})
		w.largest = slices.Insert(w.largest, at, p)
		w.largest = w.largest[:min(len(w.largest), max(w.Partitions, 1))]
	}
	w.open, w.counted = admin.PartitionReport{}, false
}

// nameOf returns the part of an ID that a hash tag holds, as people write it.
func nameOf(tag string) string {
	switch part := keypart.Parse(keypart.Untagged(tag)).(type) {
	case [16]byte:
		return fmt.Sprintf("%x-%x-%x-%x-%x", part[:4], part[4:6], part[6:8], part[8:10], part[10:])
	case time.Time:
		return part.Format(time.RFC3339Nano)
	default:
		return fmt.Sprint(part)
	}
}

// rounded keeps three digits of an estimate, which has no more that are right.
func rounded(n int64) int64 {
	unit := int64(1)
	for n/unit >= 1000 {
		unit *= 10
	}
	return (n + unit/2) / unit * unit
}
