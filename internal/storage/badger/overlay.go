package badger

import (
	"bytes"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// A scan does not wait for the writer. It reads the database as it is, and lays the committed
// changes over it that the database may lack.

// maxOverlaid is how many changes a scan looks through. With more, it has the writer catch up.
const maxOverlaid = 8192

// overlay holds the last change of each key in the range of a scan, in the scan's order. The zero
// value has none.
type overlay struct {
	changes []*layout.Change // those that the scan has not passed yet
	reverse bool
	head    cluster.LSN // up to which it has the changes
}

// overlay returns what the database may lack of a range of a slot, or of all slots for indexSlot.
// It returns false if the scan has to wait for the database instead.
func (e *Engine) overlay(
	c *content, slot cluster.Slot, r *storage.Range, reverse bool,
) (overlay, bool) {
	loads, head, ok := e.backlog.Entries(&c.head)
	if !ok {
		return overlay{}, false
	}
	o, seen := overlay{reverse: reverse, head: head}, 0
	for _, entries := range loads {
		for _, entry := range entries {
			if entry.Empties || seen > maxOverlaid {
				return overlay{}, false
			}
			if slot != indexSlot && !entry.Touches(slot.Shard()) {
				continue
			}
			seen += len(entry.Changes)
			for i := range entry.Changes {
				ch := &entry.Changes[i]
				if (slot == indexSlot || layout.SlotOf(ch.Key) == slot) &&
					r.Has(ch.Key[layout.SlotSize:]) && !layout.IsHidden(ch.Key) {
					o.changes = append(o.changes, ch)
				}
			}
		}
	}
	slices.Reverse(o.changes) // of the changes of a key, the first one stays
	slices.SortStableFunc(o.changes, func(a, b *layout.Change) int {
		return o.compare(a, b.Key[layout.SlotSize:])
	})
	o.changes = slices.CompactFunc(o.changes, func(a, b *layout.Change) bool {
		return bytes.Equal(a.Key, b.Key)
	})
	return o, true
}

// fits returns a function that reports whether the database and the overlay show one moment. The
// database must not be ahead, nor have got other data since before the overlay was made.
func (o *overlay) fits(c *content, before cache.Stamp) func() bool {
	return func() bool { return c.storedLSN.Load() <= uint64(o.head) && before.Valid() }
}

func (o *overlay) compare(ch *layout.Change, key []byte) int {
	if o.reverse {
		return bytes.Compare(key, ch.Key[layout.SlotSize:])
	}
	return bytes.Compare(ch.Key[layout.SlotSize:], key)
}

// through calls f with the live entries up to a key of the database, or with all that are left if
// key is nil. They share the memory of their changes. replaced says that the database's entry does
// not count, and goOn that f has never returned false.
func (o *overlay) through(key []byte, f func(storage.Entry) bool) (replaced, goOn bool) {
	for len(o.changes) > 0 && !replaced {
		ch := o.changes[0]
		if key != nil {
			order := o.compare(ch, key)
			if order > 0 {
				break
			}
			replaced = order == 0
		}
		o.changes = o.changes[1:]
		if en := ch.Entry(); !en.Tombstone && !f(en) {
			return replaced, false
		}
	}
	return replaced, true
}
