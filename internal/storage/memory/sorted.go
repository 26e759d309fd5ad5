package memory

import (
	"bytes"
	"sync/atomic"

	"github.com/tidwall/btree"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
)

// sortedSlot holds the keys of one slot in order. It is built from the shard's roster when the slot
// is first scanned. Writers keep it up to date, even while it is still being built (ready is
// false). It is dropped after many writes without a scan, unless the slot is tiny beside its shard.
type sortedSlot struct {
	keys   *btree.BTreeG[string]
	ready  bool
	idle   atomic.Int64 // changes since the last scan
	weight int64        // approximate size in bytes
}

// sortedOverhead is about how much memory a key takes besides its bytes.
const sortedOverhead = 32

func newSortedSlot() *sortedSlot {
	less := func(a, b string) bool { return a < b }
	return &sortedSlot{keys: btree.NewBTreeGOptions(less, btree.Options{NoLocks: true, Degree: 64})}
}

// sort adds a new key to its slot's order and to the roster, as far as they exist. t.orders must
// not be nil.
func (t *table) sort(slot cluster.Slot, key []byte, tag uint32) {
	o := t.orders.slots[slot%cluster.SlotsPerShard]
	if t.orders.roster != nil {
		t.listLate(slot, tag)
	}
	if o == nil || t.bored(slot, o) {
		return
	}
	t.rank(o, key)
}

// rank adds a key to an order.
func (t *table) rank(o *sortedSlot, key []byte) {
	if _, there := o.keys.Set(string(key)); !there {
		o.weight += int64(len(key)) + sortedOverhead
		t.grow(int64(len(key)) + sortedOverhead)
	}
}

// unsort removes a key from its slot's order, if there is one. t.orders must not be nil.
func (t *table) unsort(slot cluster.Slot, key []byte) {
	o := t.orders.slots[slot%cluster.SlotsPerShard]
	if o == nil || t.bored(slot, o) {
		return
	}
	if _, there := o.keys.Delete(string(key)); there {
		o.weight -= int64(len(key)) + sortedOverhead
		t.grow(-int64(len(key)) - sortedOverhead)
	}
}

// bored drops the order of a slot that has not been scanned for many writes. It reports whether it
// has done so.
func (t *table) bored(slot cluster.Slot, o *sortedSlot) bool {
	if !o.ready || o.idle.Add(1) <= 1024+4*int64(o.keys.Len()) {
		return false
	}
	if t.isDwarfed(o) {
		o.idle.Store(0)
		return false
	}
	t.forget(slot)
	return true
}

// isDwarfed reports whether a slot is tiny beside its shard. Its order is kept, because to sort it
// again would take a walk over the whole shard.
func (t *table) isDwarfed(o *sortedSlot) bool {
	const shortWalk, ratio = 16 << 10, 2 * cluster.SlotsPerShard
	return t.entries > shortWalk && t.entries > ratio*o.keys.Len()
}

func (t *table) forget(slot cluster.Slot) {
	if t.orders == nil {
		return
	}
	if o := &t.orders.slots[slot%cluster.SlotsPerShard]; *o != nil {
		t.grow(-(*o).weight)
		*o = nil
		t.orders.n--
		t.tidy()
	}
}

// sorted returns the order of a slot, or nil if none is ready.
func (t *table) sorted(slot cluster.Slot) *sortedSlot {
	if t.orders == nil {
		return nil
	}
	if o := t.orders.slots[slot%cluster.SlotsPerShard]; o != nil && o.ready {
		return o
	}
	return nil
}

// Scan implements storage.Engine.
func (e *Engine) Scan(
	slot cluster.Slot, prefix, after []byte, limit, size int,
) ([]storage.Entry, bool, error) {
	return e.Select(slot, storage.ScanQuery(prefix, after, limit, size))
}

// Select implements storage.Queries. It holds the shard's lock while it finds the records of the
// page, not while it copies them.
func (e *Engine) Select(slot cluster.Slot, q storage.Query) ([]storage.Entry, bool, error) {
	sh := e.shard(slot)
	for {
		if e.closed.Load() {
			return nil, false, storage.ErrClosed
		}
		sh.mu.RLock()
		if o := sh.sorted(slot); o != nil {
			raws, more := sh.page(o, q)
			sh.borrow()
			sh.mu.RUnlock()
			entries := copyEntries(raws, q.KeysOnly)
			sh.giveBack()
			return entries, more, nil
		}
		if sh.counts[slot%cluster.SlotsPerShard] == 0 {
			sh.mu.RUnlock()
			return nil, false, nil
		}
		sh.mu.RUnlock()
		sh.build(slot)
	}
}

// page finds the records of one page.
func (t *table) page(o *sortedSlot, q storage.Query) (raws [][]byte, more bool) {
	o.idle.Store(0)
	o.each(&q.Range, q.Reverse, func(key string) bool {
		k := []byte(key)
		if raw, ok := t.get(t.hash(k), k); ok {
			raws = append(raws, raw)
			if q.KeysOnly {
				q.Bytes -= len(key)
			} else {
				q.Bytes -= record.SizeOf(raw)
			}
		}
		more = len(raws) >= q.Limit || q.Bytes <= 0
		return !more
	})
	return raws, more
}

// each calls f with the keys of a range, until f returns false.
func (o *sortedSlot) each(r *storage.Range, reverse bool, f func(key string) bool) {
	switch {
	case !reverse:
		o.keys.Ascend(string(r.From), func(key string) bool {
			return (r.To == nil || key < string(r.To)) && f(key)
		})
	case r.To == nil:
		o.keys.Reverse(func(key string) bool { return key >= string(r.From) && f(key) })
	default:
		o.keys.Descend(string(r.To), func(key string) bool {
			return key == string(r.To) || key >= string(r.From) && f(key)
		})
	}
}

// copyEntries returns the entries that the records hold. They are copies, which belong to the
// caller.
func copyEntries(raws [][]byte, keysOnly bool) []storage.Entry {
	if len(raws) == 0 {
		return nil
	}
	out := make([]storage.Entry, len(raws))
	for i, raw := range raws {
		if out[i] = entry(raw); keysOnly {
			out[i].Value = nil
		}
	}
	detach(out)
	return out
}

// smallValue is the size up to which values share one allocation with the rest of their page.
const smallValue = 4 << 10

// detach replaces keys and values by copies. What is nil stays nil.
func detach(entries []storage.Entry) {
	total := 0
	for i := range entries {
		total += len(entries[i].Key)
		if n := len(entries[i].Value); n <= smallValue {
			total += n
		}
	}
	arena := make([]byte, 0, total)
	keep := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		arena = append(arena, b...)
		return arena[len(arena)-len(b) : len(arena) : len(arena)]
	}
	for i := range entries {
		e := &entries[i]
		if e.Key = keep(e.Key); len(e.Value) > smallValue {
			e.Value = bytes.Clone(e.Value)
		} else {
			e.Value = keep(e.Value)
		}
	}
}
