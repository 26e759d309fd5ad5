package memory

import (
	"runtime"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// Tally implements storage.Queries. The stats or the order of the shard answer where they can.
// For all other slots it walks the shard's index once.
func (e *Engine) Tally(q storage.TallyQuery) (storage.Tally, error) {
	sh := &e.shards[q.Shard]
	if sh.worthSorting(&q) {
		sh.build()
	}
	for {
		t, ok := sh.tally(q)
		if e.closed.Load() {
			return storage.Tally{}, storage.ErrClosed
		}
		if ok {
			return t, nil
		}
	}
}

// worthSorting reports whether a query is for a range of one slot, and the shard has no order yet.
// Without one, each count of a few keys would read the whole shard again.
func (sh *shard) worthSorting(q *storage.TallyQuery) bool {
	if q.Mask&(q.Mask-1) != 0 || q.IsAll() {
		return false
	}
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	for slot := range q.Slots() {
		if sh.counts[slot%cluster.SlotsPerShard] > 0 && sh.sorted() == nil {
			return true
		}
	}
	return false
}

// tally counts. It releases the lock after each segment of the index, and returns false if the
// shard's content was replaced meanwhile.
func (sh *shard) tally(q storage.TallyQuery) (t storage.Tally, ok bool) {
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	for slot := range q.Slots() {
		if sh.tallySlot(&q, slot, &t) {
			q.Mask &^= slotBit(slot)
		}
	}
	generation := sh.generation
	for tag := uint32(0); q.Mask != 0 && tag < 1<<tagBits && !t.Done(&q); {
		sh.tallyRefs(&q, sh.index.refs(tag), &t)
		tag = sh.index.next(tag)
		sh.mu.RUnlock()
		sh.mu.RLock()
		if sh.generation != generation {
			return t, false
		}
	}
	return t, true
}

// tallySlot counts a slot without reading its records. It returns false if that is not possible.
func (sh *shard) tallySlot(q *storage.TallyQuery, slot cluster.Slot, t *storage.Tally) bool {
	n := int(sh.counts[slot%cluster.SlotsPerShard])
	if n > 0 && !q.IsAll() {
		o := sh.sorted()
		if o == nil {
			return false
		}
		n = o.count(slot, &q.Range)
	}
	if n > 0 && sh.nextDue.Load() <= q.Now {
		return false
	}
	t.Count += n
	return true
}

// count returns how many keys of a slot lie in a range.
func (o *slotOrder) count(slot cluster.Slot, r *storage.Range) int {
	var buf [2]keyBuffer
	from, to := bounds(&buf, slot, r)
	return max(0, o.tree.Rank(to)-o.tree.Rank(from))
}

// tallyRefs counts the entries of one segment of the index.
func (t *table) tallyRefs(q *storage.TallyQuery, refs []ref, out *storage.Tally) {
	const step = 128
	for ; len(refs) > 0; refs = refs[min(step, len(refs)):] {
		var used [step]ref
		n := 0
		for _, at := range refs[:min(step, len(refs))] {
			used[n] = at
			if at != 0 {
				n++
			}
		}
		// The records are scattered over memory. This loop reads them all before any is needed, so
		// that the processor waits for them together.
		touched := byte(0)
		for _, at := range used[:n] {
			raw := t.at(at)
			touched |= raw[0] | raw[min(2*record.HeaderSize, len(raw)-1)]
		}
		runtime.KeepAlive(touched)
		for _, at := range used[:n] {
			raw := t.at(at)
			h, key := record.HeadOf(raw), record.KeyOf(raw)
			if !h.Tombstone() && q.Mask&slotBit(h.Slot()) != 0 && q.Has(key) &&
				!record.Hidden(h.Slot(), key) {
				out.Add(q, h.Slot(), key, record.ExpiryOf(raw))
			}
		}
	}
}
