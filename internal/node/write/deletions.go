package write

import (
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
)

// deletions has the LSN of the last entry that has deleted something from each shard.
type deletions [cluster.NumShards]atomic.Uint64

// note takes an entry before it is applied. The caller holds the locks of its shards.
func (d *deletions) note(lsn cluster.LSN, recs []record.Record) {
	for i := range recs {
		if r := &recs[i]; r.Tombstone || r.Empties() {
			d[r.Slot.Shard()].Store(uint64(lsn))
		}
	}
}

// LastDeletion returns the LSN of the last deletion that this node has appended to a shard, or 0. A
// page shows no tombstones, so this is how its reader knows what to wait for. The LSN may be of an
// earlier history, and so beyond the end of the log.
func (srv *Server) LastDeletion(s cluster.Shard) cluster.LSN {
	return cluster.LSN(srv.deleted[s].Load())
}
