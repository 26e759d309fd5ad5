package memory

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// TimeMarks implements storage.Tombstones.
func (e *Engine) TimeMarks() storage.TimeMarks {
	if marks := e.marks.Load(); marks != nil {
		return *marks
	}
	return nil
}

// SetTimeMarks implements storage.Tombstones.
func (e *Engine) SetTimeMarks(marks storage.TimeMarks) error {
	e.marks.Store(&marks)
	return nil
}

// OldestTombstones implements storage.Tombstones.
func (e *Engine) OldestTombstones(
	above, limit cluster.LSN, keep int64,
) (records []byte, upTo cluster.LSN, err error) {
	if e.closed.Load() {
		return nil, above, storage.ErrClosed
	}
	upTo, _ = e.purgeCut(limit, keep)
	upTo = max(upTo, above)
	for i := range e.shards {
		sh := &e.shards[i]
		sh.mu.RLock()
		horizon := cluster.LSN(sh.horizon.Load())
		records = sh.appendTombstones(records, above, upTo)
		sh.mu.RUnlock()
		if horizon > above {
			return nil, above, fmt.Errorf("%w: shard %d: deletions above %d are wanted, but gone "+
				"up to %d", storage.ErrHorizon, i, above, horizon)
		}
	}
	return records, upTo, nil
}

func (t *table) appendTombstones(records []byte, above, upTo cluster.LSN) []byte {
	for _, chunk := range t.tombstones.chunks {
		for _, it := range chunk {
			if it.lsn > upTo {
				return records
			}
			if _, at, ok := t.tombstone(it); ok && it.lsn > above {
				raw := t.at(at)
				records = append(records, raw[:record.SizeOf(raw)]...)
			}
		}
	}
	return records
}
