package badger

import (
	"math"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stagefile"
	"github.com/hessonite/kv/internal/storage/record"
)

// Signs implements storage.Engine. It reads the database only if the shard has a marker.
func (e *Engine) Signs(shard cluster.Shard) (storage.Signs, error) {
	c := e.stored()
	c.mu.RLock()
	none := c.stats.Shards[shard].Hidden.Markers == 0
	c.mu.RUnlock()
	if none && !e.closed.Load() {
		return storage.Signs{}, nil
	}
	return storage.ReadSigns(e, shard)
}

// ShardBytes implements storage.Engine.
func (e *Engine) ShardBytes() (out [cluster.NumShards]int64) {
	c, _ := e.counted()
	c.mu.RLock()
	defer c.mu.RUnlock()
	for i := range out {
		sh := &c.stats.Shards[i]
		out[i] = sh.Live - sh.Hidden.Bytes - sh.TombstoneBytes
	}
	return out
}

// dropPartedMarkers removes the shard markers of the base that the plan's history does not have.
func (b *batch) dropPartedMarkers(p *stagefile.Plan) error {
	base := b.c.base
	common := min(p.LSN, base.LSN, p.History.Common(base.History, math.MaxUint64, base.LSN))
	for i := range p.Shards {
		if p.Shards[i].Full || b.c.stats.Shards[i].Hidden.Markers == 0 {
			continue
		}
		slot, name := record.NoteKey(cluster.Shard(i))
		key := layout.Key(nil, slot, name)
		st, err := b.c.look(b.txn, key, true)
		if err == nil && st.LSN > common {
			err = b.remove(key, st)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
