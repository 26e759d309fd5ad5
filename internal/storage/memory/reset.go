package memory

import (
	"errors"
	"math"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// lockAll takes the locks of all shards.
func (e *Engine) lockAll() {
	for i := range e.shards {
		e.shards[i].lock()
	}
}

func (e *Engine) unlockAll() {
	for i := range e.shards {
		e.shards[i].mu.Unlock()
	}
}

// replace gives a shard another table. The caller holds its lock.
func (sh *shard) replace(t table) {
	t.written = sh.written
	t.moved = sh.moved + t.moved
	t.byKey = sh.byKey
	if t.byKey != nil {
		t.byKey.replaced(sh.number, sh.entries > 0, t.entries > 0)
	}
	if len(t.hidden.txns) > 0 { // TxnKeys may have cleared the hint while the table was staged
		t.cfg.txnHints.set(sh.number)
	}
	sh.cfg.indexes.Add(-sh.sortedBytes())
	sh.discard()
	sh.table = t
}

// clear empties a shard. The caller holds its lock.
func (e *Engine) clear(sh *shard) {
	sh.replace(newTable(&e.cfg, &e.held))
	sh.generation = e.generation.Add(1)
	sh.nextDue.Store(math.MaxInt64)
}

// Reset implements storage.Engine.
func (e *Engine) Reset() error {
	if e.closed.Load() {
		return storage.ErrClosed
	}
	e.empty()
	return nil
}

func (e *Engine) empty() {
	e.lockAll()
	defer e.unlockAll()
	e.baseMu.Lock()
	defer e.baseMu.Unlock()
	for i := range e.shards {
		sh := &e.shards[i]
		e.clear(sh)
		sh.changed.Store(0)
		sh.horizon.Store(0)
	}
	if x := e.keys.current.Load(); x != nil {
		x.grow(x.tree.Clear()) // at once, because a sync may need the space
	}
	e.history = cluster.History{}
	e.lsn.Store(0)
}

// DropSlots implements storage.Engine. It leaves no tombstones that would tell other nodes what was
// dropped. So it raises the horizons of the shards concerned to the base's LSN, and makes their
// tokens invalid.
func (e *Engine) DropSlots(slots cluster.SlotSet) error {
	if e.closed.Load() {
		return storage.ErrClosed
	}
	var errs []error
	for n := range slots.Shards() {
		sh := &e.shards[n]
		sh.lock()
		first := cluster.Slot(n) * cluster.SlotsPerShard
		all := cluster.Slots(first, first+cluster.SlotsPerShard-1)
		if slots.Intersect(all).Len() == cluster.SlotsPerShard {
			e.clear(sh)
		} else {
			sh.dropSlots(slots)
			sh.generation = e.generation.Add(1)
			sh.setDue()
			errs = append(errs, sh.clean(1<<20))
		}
		sh.changed.Store(e.lsn.Load())
		sh.horizon.Store(e.lsn.Load())
		sh.mu.Unlock()
	}
	e.stir()
	return errors.Join(errs...)
}

// dropSlots removes all entries and tombstones of the slots from a table.
func (t *table) dropSlots(slots cluster.SlotSet) {
	for _, b := range append([]*block(nil), t.order...) {
		for off := 0; off < len(b.data) && !b.gone; {
			r, size := record.Trusted(b.data[off:])
			if slots.Has(r.Slot) {
				hash := t.hash(r.Key)
				at := makeRef(tagOf(hash), b.number, off)
				if _, i, ok := t.locate(at); ok {
					t.remove(i, at)
				}
			}
			off += size
		}
	}
}

// Close implements storage.Engine. Captures stay readable.
func (e *Engine) Close() error {
	if !e.closed.Swap(true) {
		e.closeIndex()
		e.empty()
	}
	return nil
}
