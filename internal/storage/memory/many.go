package memory

import (
	"hash/maphash"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// GetMany implements storage.Queries. It copies the values after it has released the locks.
func (e *Engine) GetMany(keys []storage.Key, bytes int) ([]storage.Entry, error) {
	out := e.lookUp(keys)
	if e.closed.Load() {
		return nil, storage.ErrClosed
	}
	for i := range out {
		if bytes -= len(out[i].Value); bytes < 0 {
			return nil, storage.ErrTooMuch
		}
	}
	detach(out)
	return out, nil
}

// lookUp finds entries while it holds the locks of all their shards. It takes them in ascending
// order, as writers do. The values are parts of blocks.
func (e *Engine) lookUp(keys []storage.Key) []storage.Entry {
	var wanted [cluster.NumShards]bool
	out, hashes := make([]storage.Entry, len(keys)), make([]uint64, len(keys))
	for i, k := range keys {
		wanted[k.Slot.Shard()], hashes[i] = true, maphash.Bytes(e.cfg.seed, k.Key)
	}
	for s := range wanted {
		if wanted[s] {
			e.shards[s].mu.RLock()
		}
	}
	for i, k := range keys {
		sh := e.shard(k.Slot)
		if raw, ok := sh.read(hashes[i], k.Key); ok {
			out[i] = entry(raw)
			out[i].Key = nil
		} else {
			out[i].Tombstone = true
		}
	}
	for s := range wanted {
		if wanted[s] {
			e.shards[s].mu.RUnlock()
		}
	}
	return out
}
