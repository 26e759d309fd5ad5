package memory

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// Signs implements storage.Engine.
func (e *Engine) Signs(shard cluster.Shard) (storage.Signs, error) {
	sh := &e.shards[shard]
	sh.mu.RLock()
	none := sh.hidden.count == 0
	sh.mu.RUnlock()
	if none && !e.closed.Load() {
		return storage.Signs{}, nil
	}
	return storage.ReadSigns(e, shard)
}

// ShardBytes implements storage.Engine.
func (e *Engine) ShardBytes() (out [cluster.NumShards]int64) {
	for i := range e.shards {
		sh := &e.shards[i]
		sh.mu.RLock()
		out[i] = sh.live - sh.hidden.bytes - sh.tombBytes
		sh.mu.RUnlock()
	}
	return out
}

// emptyAt empties a shard for the log entry at lsn. The garbage collector frees what it held. The
// caller holds the shard's lock.
func (e *Engine) emptyAt(sh *shard, lsn cluster.LSN) {
	sh.horizon.Store(uint64(lsn))
	sh.changed.Store(uint64(lsn))
	e.clear(sh)
}

// dropMarkerAbove removes the shard's marker if it is later than lsn.
func (t *table) dropMarkerAbove(shard cluster.Shard, lsn cluster.LSN) {
	if t.hidden.count == 0 {
		return
	}
	_, key := record.NoteKey(shard)
	if refs, i, ok := t.find(t.hash(key), key); ok && record.LSNOf(t.at(refs[i])) > lsn {
		t.remove(i, refs[i])
	}
}
