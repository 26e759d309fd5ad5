package badger

import (
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/queue"
)

// The database lags behind the journal by about 50 ms. Reads of keys make up for that with the
// pending changes, and scans with an overlay. The cache of entries does not lag. All other readers
// have the writer catch up first.

// catchUp returns when the database has all that was committed before the call.
func (e *Engine) catchUp() error { return e.catchUpUntil(nil) }

var errLate = errors.New("the database has not caught up in time")

// catchUpUntil is catchUp that gives up when a timer fires.
func (e *Engine) catchUpUntil(late <-chan time.Time) error {
	l := e.backlog.Hurry()
	if l == nil {
		return nil
	}
	select {
	case <-l.Stored:
		return l.Err
	case <-e.stalls.Seen():
		return e.stalls.Err()
	case <-late:
		return errLate
	}
}

// counted returns the base for figures of the status, and whether those are behind. They must not
// hang with the disk, so it waits only until the backlog is overdue.
func (e *Engine) counted() (_ *content, behind bool) {
	if e.backlog.Lags() {
		t := time.NewTimer(queue.MaxAge - e.backlog.Age())
		defer t.Stop()
		behind = e.catchUpUntil(t.C) != nil
	}
	return e.cur.Load(), behind
}

// stored returns the base for what is in its stats, once its database has caught up.
func (e *Engine) stored() *content {
	_ = e.catchUp() // the node hears of a fault anyway
	return e.cur.Load()
}

// useStored is use for a caller that reads only the database.
func (e *Engine) useStored() (*content, error) {
	if err := e.catchUp(); err != nil && !e.closed.Load() {
		return nil, err
	}
	return e.use()
}

// useShard is useStored for a caller that reads only one shard.
func (e *Engine) useShard(s cluster.Shard) (*content, error) {
	if e.lacks(s) {
		return e.useStored()
	}
	return e.use()
}

// lacks reports whether the database may lack a committed change of a shard.
func (e *Engine) lacks(s cluster.Shard) bool {
	c := e.cur.Load()
	c.mu.RLock() // so that readSeq has moved too
	defer c.mu.RUnlock()
	return e.shards[s].last.Load() > c.storedLSN.Load()
}
