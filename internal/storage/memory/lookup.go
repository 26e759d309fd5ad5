package memory

import (
	"hash/maphash"

	"github.com/hessonite/kv/internal/storage"
)

// Lookup implements storage.KeyIndex. It holds one shard's lock at a time, and none while it copies
// the values. As with Select, an entry does not count as read for eviction.
func (e *Engine) Lookup(
	keys []storage.Key, keysOnly bool, size int,
) (out []storage.Entry, read int, err error) {
	var borrowed shardSet
	for ; read < len(keys) && size > 0; read++ {
		k := keys[read]
		sh := e.shard(k.Slot)
		hash := maphash.Bytes(e.cfg.seed, k.Key)
		sh.mu.RLock()
		en := storage.Entry{Tombstone: true}
		if raw, ok := sh.get(hash, k.Key); ok {
			en = entry(raw)
		}
		if keysOnly {
			en.Value = nil
		} else if !en.Tombstone && !borrowed[k.Slot.Shard()] {
			borrowed[k.Slot.Shard()] = true
			sh.borrow()
		}
		sh.mu.RUnlock()
		if en.Tombstone {
			continue
		}
		if out == nil {
			out = make([]storage.Entry, 0, len(keys)-read)
		}
		en.Key = k.Key
		out, size = append(out, en), size-len(en.Key)-len(en.Value)
	}
	if !keysOnly && len(out) > 0 {
		detach(out, false)
		e.each(&borrowed, (*shard).giveBack)
	}
	if e.closed.Load() { // only now: Close empties the shards
		return nil, 0, storage.ErrClosed
	}
	return out, read, nil
}
