package scan

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// SlotQuery asks for a page in the default order: slot by slot, and by key in each.
type SlotQuery struct {
	storage.Query
	First, Last int    // slots, in the scan's direction
	Cursor      []byte // the page begins after this key in the first slot
}

// SlotPage is the answer to a SlotQuery.
type SlotPage struct {
	Entries []storage.Entry
	Next    int    // slot to continue with; beyond Last if there is no more
	Cursor  []byte // in that slot
}

const (
	// keysPerSlot is about how many keys of the index cost as much to read as one slot.
	keysPerSlot = 24
	// firstKeys is how many keys the index gets in its first turn.
	firstKeys = 32
)

// BySlot reads a page in the default order.
//
// A walk over the slots is fast if many keys match, because the page is soon full. The index is
// fast if few match, because all of them have to be read and sorted by slot. Nobody knows
// beforehand which case it is. So the two take turns, with growing shares, until one has ended.
func BySlot(ctx context.Context, s Store, q SlotQuery) (SlotPage, error) {
	w := walk{filling: filling{store: s, left: q.Query}, q: &q, next: q.First, cursor: q.Cursor}
	found := candidates{rest: q.Range, failed: q.First == q.Last || q.IsAll()}
	// An index in memory is built at its first use. The first slot may show that there is no need.
	indexTurn := !found.failed && s.Index().State == storage.IndexReady
	for share := 1; w.goesOn(); share, indexTurn = share+(share+1)/2, true {
		if indexTurn && !found.failed && !w.endsBefore(&found) {
			if err := found.read(ctx, &w, max(firstKeys, share*keysPerSlot)); err != nil {
				return SlotPage{}, err
			}
			if found.complete {
				err := w.take(found.keys)
				return w.page(), err
			}
		}
		if err := cmp.Or(ctx.Err(), w.slots(share)); err != nil {
			return SlotPage{}, err
		}
	}
	return w.page(), nil
}

// walk is a page in the default order, with the place that it has reached.
type walk struct {
	filling
	q      *SlotQuery
	next   int
	cursor []byte
	ended  bool // within the slot next
}

func (w *walk) page() SlotPage {
	// The caller may change the keys that it gets.
	return SlotPage{Entries: w.entries, Next: w.next, Cursor: bytes.Clone(w.cursor)}
}

func (w *walk) step() int {
	if w.q.Reverse {
		return -1
	}
	return 1
}

// distance returns how many slots b comes after a, in the scan's direction.
func (w *walk) distance(a, b int) int { return (b - a) * w.step() }

func (w *walk) goesOn() bool { return !w.ended && !w.full() && w.distance(w.next, w.q.Last) >= 0 }

// isAhead reports whether the walk has yet to pass a key. A nil key stands for its whole slot.
func (w *walk) isAhead(slot cluster.Slot, key []byte) bool {
	switch d := w.distance(w.next, int(slot)); {
	case d < 0 || w.distance(int(slot), w.q.Last) < 0:
		return false
	case d > 0 || key == nil || len(w.cursor) == 0:
		return true
	}
	return bytes.Compare(key, w.cursor)*w.step() > 0
}

// endsBefore estimates whether the walk will fill the page before the index has been read.
func (w *walk) endsBefore(c *candidates) bool {
	got, passed := len(w.entries), w.distance(w.q.First, w.next)
	if got == 0 {
		return false
	}
	slotsLeft := int64(passed) * int64(min(w.left.Limit, 1<<30)) / int64(got)
	keysLeft := int64(got)*cluster.NumSlots/int64(passed) - int64(c.passed)
	return slotsLeft < keysLeft/keysPerSlot
}

// slots reads up to n slots.
func (w *walk) slots(n int) error {
	for ; n > 0 && w.goesOn(); n-- {
		if slot := cluster.Slot(w.next); w.mayHaveKeys(slot) {
			q := w.left
			q.Range = q.After(w.cursor, q.Reverse)
			entries, more, err := w.store.Select(slot, q)
			if err != nil {
				return err
			}
			w.add(entries)
			if more {
				w.cursor, w.ended = entries[len(entries)-1].Key, true
				break
			}
		}
		w.next, w.cursor = w.next+w.step(), nil
	}
	return nil
}

// mayHaveKeys reports whether a slot is worth reading. On disk a count may wait for the database,
// so the scan of one slot does without.
func (w *walk) mayHaveKeys(slot cluster.Slot) bool {
	return w.q.First == w.q.Last && w.store.Kind() == cluster.DiskStore || w.store.Count(slot) > 0
}

// take ends the page with the keys of the index. They come in ascending order, and are all that
// the walk could still find. A nil key stands for its whole slot.
func (w *walk) take(keys []storage.Key) error {
	for keys = w.sort(keys); len(keys) > 0; {
		if w.ended || w.full() {
			return nil
		}
		if keys[0].Key == nil {
			if slot := int(keys[0].Slot); slot != w.next {
				w.next, w.cursor = slot, nil
			}
			if err := w.slots(1); err != nil || w.ended {
				return err
			}
			keys = keys[1:]
			continue
		}
		n := slices.IndexFunc(keys, func(k storage.Key) bool { return k.Key == nil })
		if n < 0 {
			n = len(keys)
		}
		n, err := w.lookUp(keys[:n])
		if err != nil {
			return err
		}
		w.next = int(keys[n-1].Slot)
		w.cursor = keys[n-1].Key
		keys = keys[n:]
	}
	w.next, w.cursor = w.q.Last+w.step(), nil
	return nil
}

// sort returns the keys that are ahead, in the walk's order. Of a slot that is to be read whole,
// only the nil key stays.
func (w *walk) sort(keys []storage.Key) []storage.Key {
	// Numbers sort several times faster than keys: the slot, then 0 for a whole slot, else the
	// key's place in the list.
	order := make([]uint64, 0, len(keys))
	for i, k := range keys {
		switch {
		case !w.isAhead(k.Slot, k.Key):
		case k.Key == nil:
			order = append(order, uint64(k.Slot)<<32)
		default:
			order = append(order, uint64(k.Slot)<<32|uint64(i+1))
		}
	}
	slices.Sort(order)
	sorted, whole := make([]storage.Key, 0, len(order)), -1
	for _, x := range order {
		switch slot, place := int(x>>32), uint32(x); {
		case slot == whole:
		case place == 0:
			sorted, whole = append(sorted, storage.Key{Slot: cluster.Slot(slot)}), slot
		default:
			sorted = append(sorted, keys[place-1])
		}
	}
	if w.q.Reverse {
		slices.Reverse(sorted)
	}
	return sorted
}
