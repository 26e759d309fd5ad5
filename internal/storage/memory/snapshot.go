package memory

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

var _ storage.Snapshotter = (*Engine)(nil)

// Snapshot implements storage.Snapshotter.
//
// A write to several shards holds all their locks until it is complete. Snapshot first holds the
// locks of all shards at once. So such a write is in all of the captures or in none. Under these
// locks, Snapshot only marks the shards. That takes some microseconds, however much they hold.
//
// Then Snapshot captures the shards one by one. A writer that comes to a marked shard first
// captures it before it changes anything (lock). So a writer only waits for the captures of the
// shards that it changes.
func (e *Engine) Snapshot(above cluster.LSN) (storage.Base, []storage.Capture, error) {
	e.snapMu.Lock()
	defer e.snapMu.Unlock()
	s := &snapshot{above: above, captures: make([]storage.Capture, cluster.NumShards)}
	for i := range s.take {
		s.take[i] = func() {
			// This cannot fail: there is no token, and mark has checked the horizons.
			c, _ := e.captureLocked(cluster.Shard(i), storage.CaptureRequest{Above: above},
				s.base.LSN)
			s.captures[i] = c
		}
	}
	if err := e.mark(s); err != nil {
		return storage.Base{}, nil, err
	}
	for i := range e.shards {
		e.shards[i].lock()
		e.shards[i].mu.Unlock()
	}
	return s.base, s.captures, nil
}

// snapshot is a snapshot that is being taken. take has a function for each shard. A marked shard
// holds its function (shard.pending), and calls it to be captured before anything in it changes.
type snapshot struct {
	above    cluster.LSN
	base     storage.Base
	captures []storage.Capture
	take     [cluster.NumShards]func()
}

// mark marks all shards for the snapshot at one moment.
func (e *Engine) mark(s *snapshot) error {
	e.lockAll()
	defer e.unlockAll()
	if e.closed.Load() {
		return storage.ErrClosed
	}
	for i := range e.shards {
		if h := cluster.LSN(e.shards[i].horizon.Load()); s.above > 0 && h > s.above {
			return fmt.Errorf("%w: shard %d: deletions above %d are wanted, but gone up to %d",
				storage.ErrHorizon, i, s.above, h)
		}
	}
	s.base = e.Base()
	for i := range e.shards {
		e.shards[i].pending = s.take[i]
	}
	return nil
}

// lock takes the shard's lock for a change. If the shard is marked for a snapshot, lock captures it
// first.
func (sh *shard) lock() {
	sh.mu.Lock()
	if take := sh.pending; take != nil {
		sh.pending = nil
		take()
	}
}
