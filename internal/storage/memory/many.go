package memory

import (
	"hash/maphash"

	"github.com/hessonite/kv/internal/storage"
)

// GetMany implements storage.Queries. It copies the values after it has released the locks.
func (e *Engine) GetMany(keys []storage.Key, bytes int) ([]storage.Entry, error) {
	var wanted shardSet
	for _, k := range keys {
		wanted[k.Slot.Shard()] = true
	}
	out := e.lookUp(keys, &wanted)
	defer e.each(&wanted, (*shard).giveBack)
	if e.closed.Load() {
		return nil, storage.ErrClosed
	}
	for i := range out {
		if bytes -= len(out[i].Value); bytes < 0 {
			return nil, storage.ErrTooMuch
		}
	}
	detach(out, false)
	return out, nil
}

// lookUp finds entries while it holds the locks of all their shards. It takes them in ascending
// order, as writers do. The values are parts of blocks, borrowed from these shards.
func (e *Engine) lookUp(keys []storage.Key, wanted *shardSet) []storage.Entry {
	out, hashes := make([]storage.Entry, len(keys)), make([]uint64, len(keys))
	for i, k := range keys {
		hashes[i] = maphash.Bytes(e.cfg.seed, k.Key)
	}
	e.each(wanted, func(sh *shard) { sh.mu.RLock() })
	for i, k := range keys {
		sh := e.shard(k.Slot)
		if raw, ok := sh.read(hashes[i], k.Key); ok {
			out[i] = entry(raw)
			out[i].Key = nil
		} else {
			out[i].Tombstone = true
		}
	}
	e.each(wanted, func(sh *shard) {
		sh.borrow()
		sh.mu.RUnlock()
	})
	return out
}

// each calls f with the wanted shards, in ascending order.
func (e *Engine) each(wanted *shardSet, f func(*shard)) {
	for s := range wanted {
		if wanted[s] {
			f(&e.shards[s])
		}
	}
}
