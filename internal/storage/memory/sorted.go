package memory

import (
	"bytes"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory/keytree"
	"github.com/hessonite/kv/internal/storage/record"
)

// slotOrder holds the keys of a shard by slot, and in each slot in order. The first scan of one of
// the slots builds it. Writers keep it up to date, even while it is still being built.
type slotOrder struct {
	tree  *keytree.Tree // of slotKey
	ready bool
	used  lastUse
}

// keyBuffer is space on the stack for a slotKey of usual length.
type keyBuffer [96]byte

// slotKey returns a key with its slot's number within the shard in front.
func (r *keyBuffer) slotKey(slot cluster.Slot, key []byte) []byte {
	return append(append(r[:0], byte(slot%cluster.SlotsPerShard)), key...)
}

// bounds returns the bounds in a slotOrder of a range of one slot.
func bounds(buf *[2]keyBuffer, slot cluster.Slot, r *storage.Range) (from, to []byte) {
	from, to = buf[0].slotKey(slot, r.From), buf[1].slotKey(slot, r.To)
	if r.To == nil {
		to[0]++
	}
	return from, to
}

func slotBit(slot cluster.Slot) uint64 { return 1 << (slot % cluster.SlotsPerShard) }

// born notes a key that users now see, and did not see before.
func (t *table) born(slot cluster.Slot, key []byte) {
	t.counts[slot%cluster.SlotsPerShard]++
	if t.bySlot != nil {
		t.sort(slot, key)
	}
	if x := t.byKey; x != nil {
		x.grow(x.tree.Add(key))
	}
}

// died notes a key that users no longer see.
func (t *table) died(slot cluster.Slot, key []byte) {
	t.counts[slot%cluster.SlotsPerShard]--
	if t.bySlot != nil {
		var buf keyBuffer
		t.growOrder(t.bySlot.tree.Remove(buf.slotKey(slot, key)))
	}
	if x := t.byKey; x != nil {
		x.grow(x.tree.Remove(key))
	}
}

// sort adds a key to the table's order.
func (t *table) sort(slot cluster.Slot, key []byte) {
	var buf keyBuffer
	if n := t.bySlot.tree.Add(buf.slotKey(slot, key)); n != 0 {
		t.growOrder(n)
	}
}

// growOrder counts a change of the size of the table's order.
func (t *table) growOrder(n int64) {
	t.cfg.indexes.Add(n)
	t.grow(n)
}

// sorted returns the table's order, or nil if none is ready. That counts as a use.
func (t *table) sorted() *slotOrder {
	if o := t.bySlot; o != nil && o.ready {
		o.used.note()
		return o
	}
	return nil
}

// sortedBytes returns the size of the table's order.
func (t *table) sortedBytes() int64 {
	if t.bySlot == nil {
		return 0
	}
	return t.bySlot.tree.Bytes()
}

// build sorts the shard. Now and then it releases the shard's lock for a moment.
func (sh *shard) build() {
	sh.buildMu.Lock()
	defer sh.buildMu.Unlock()
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.bySlot == nil { // otherwise another call has sorted it while this one waited
		sh.sortAll(func() {
			sh.mu.Unlock()
			sh.mu.Lock()
		})
	}
}

// sortAll makes the order of a shard that has none. Now and then it calls pause. If the shard's
// table is replaced meanwhile, the order goes with it, and sortAll gives up.
func (sh *shard) sortAll(pause func()) {
	o := &slotOrder{tree: keytree.NewCounted()}
	sh.bySlot = o
	o.ready = sh.eachKey(sh.sort, func() bool {
		pause()
		return sh.bySlot == o
	})
	o.used.note()
}

// dropIdleOrder frees the shard's order if it has not been used for long.
func (sh *shard) dropIdleOrder(now int64) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if o := sh.bySlot; o != nil && o.ready && o.used.idle(now) {
		sh.growOrder(-o.tree.Bytes())
		sh.bySlot = nil
	}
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
		if sh.counts[slot%cluster.SlotsPerShard] == 0 {
			sh.mu.RUnlock()
			return nil, false, nil
		}
		if o := sh.sorted(); o != nil {
			raws, more := sh.page(o, slot, q)
			sh.borrow()
			sh.mu.RUnlock()
			entries := copyEntries(raws, q.KeysOnly)
			sh.giveBack()
			return entries, more, nil
		}
		sh.mu.RUnlock()
		sh.build()
	}
}

// page finds the records of one page.
func (t *table) page(o *slotOrder, slot cluster.Slot, q storage.Query) (raws [][]byte, more bool) {
	var buf [2]keyBuffer
	from, to := bounds(&buf, slot, &q.Range)
	walk(o.tree, from, to, q.Reverse, func(key []byte) bool {
		key = key[1:]
		if raw, ok := t.get(t.hash(key), key); ok {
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

// copyEntries returns the entries that the records hold. They are copies, which belong to the
// caller.
func copyEntries(raws [][]byte, keysOnly bool) []storage.Entry {
	if len(raws) == 0 {
		return nil
	}
	out := make([]storage.Entry, len(raws))
	for i, raw := range raws {
		out[i] = entry(raw)
		if keysOnly {
			out[i].Value = nil
		}
	}
	detach(out, true)
	return out
}

// smallValue is the size up to which values share one allocation with the rest of their page.
const smallValue = 4 << 10

// detach replaces values by copies, and keys too if asked. What is nil stays nil.
func detach(entries []storage.Entry, keys bool) {
	total := 0
	for i := range entries {
		if keys {
			total += len(entries[i].Key)
		}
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
		if keys {
			e.Key = keep(e.Key)
		}
		if len(e.Value) > smallValue {
			e.Value = bytes.Clone(e.Value)
		} else {
			e.Value = keep(e.Value)
		}
	}
}
