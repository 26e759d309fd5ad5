package badger

import (
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// AppliedToKeys implements storage.Durable.
func (e *Engine) AppliedToKeys(keys []storage.Key) (last cluster.LSN) {
	buf := make([]byte, 0, keptKey)
	for _, k := range keys {
		p := &e.shards[k.Slot.Shard()].pends
		buf = layout.Key(buf[:0], k.Slot, k.Key)
		if ch := p.get(buf); ch != nil {
			last = max(last, ch.LSN)
		} else if ch := p.emptying.Load(); ch != nil {
			last = max(last, ch.LSN)
		}
	}
	return last
}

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

// AppliedToKeys calls Engine.AppliedToKeys.
func (r *Reopener) AppliedToKeys(keys []storage.Key) cluster.LSN {
	return r.cur.Load().AppliedToKeys(keys)
}

// AppliedInRange calls Engine.AppliedInRange.
func (r *Reopener) AppliedInRange(s cluster.Shard, keys storage.Range) cluster.LSN {
	return r.cur.Load().AppliedInRange(s, keys)
}
