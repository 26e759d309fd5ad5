package badger

import (
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// Pending implements storage.Durable.
func (e *Engine) Pending(k storage.Key) (storage.Entry, bool) {
	shard, committed := k.Slot.Shard(), cluster.LSN(e.cur.Load().head.Load())
	if e.Applied(shard) <= committed {
		return storage.Entry{}, false
	}
	var buf [keptKey]byte
	p := &e.shards[shard].pends
	if ch := p.get(layout.Key(buf[:0], k.Slot, k.Key)); ch != nil {
		return ch.Entry(), ch.LSN > committed
	}
	if ch := p.emptying.Load(); ch != nil {
		return storage.Entry{LSN: ch.LSN, Tombstone: true}, ch.LSN > committed
	}
	return storage.Entry{}, false
}

// Accepted implements storage.Durable.
func (e *Engine) Accepted() cluster.LSN { return e.queue.Unbroken() }

// maxSearched is how many pending changes AppliedInRange looks at. The shard's writers wait for it.
const maxSearched = 1024

// AppliedInRange implements storage.Durable.
func (e *Engine) AppliedInRange(s cluster.Shard, r storage.Range) cluster.LSN {
	committed := cluster.LSN(e.cur.Load().head.Load())
	p := &e.shards[s].pends
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.emptying.Load() != nil {
		return e.Applied(s)
	}
	for i, ch := range slices.Backward(p.list) {
		switch {
		case ch.LSN <= committed:
			return 0
		case len(p.list)-i > maxSearched,
			r.Has(ch.Key[layout.SlotSize:]) && !layout.IsHidden(ch.Key):
			return ch.LSN
		}
	}
	return 0
}

// AppliedInRange calls Engine.AppliedInRange.
func (r *Reopener) AppliedInRange(s cluster.Shard, keys storage.Range) cluster.LSN {
	return r.cur.Load().AppliedInRange(s, keys)
}

// Pending calls Engine.Pending.
func (r *Reopener) Pending(k storage.Key) (storage.Entry, bool) { return r.cur.Load().Pending(k) }

// Accepted calls Engine.Accepted.
func (r *Reopener) Accepted() cluster.LSN { return r.cur.Load().Accepted() }
