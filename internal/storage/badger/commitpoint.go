package badger

import (
	"time"

	"github.com/hessonite/kv/internal/storage"
)

// CommitPoint implements storage.Durable.
func (e *Engine) CommitPoint() storage.CommitPoint { return e.point.Get() }

// SetCommitPoint implements storage.Durable.
func (e *Engine) SetCommitPoint(to storage.CommitPoint) { e.point.Set(to) }

// savePoint writes the commit point if it has changed. Only the committer calls it.
func (e *Engine) savePoint() {
	armed := e.point.Disarm()
	if c := e.cur.Load(); armed {
		_ = c.progress.Write(c.seq) // if the disk stays faulty, the next commit reports that
	}
}

// progressFlushEvery bounds how far the file is behind after a loss of power, with SyncAlways.
const progressFlushEvery = 100 * time.Millisecond

// flushProgress flushes the file of the base a moment after it has changed, until the engine ends.
func (e *Engine) flushProgress() {
	for {
		select {
		case <-e.point.Written:
		case <-e.quit:
			return
		}
		select {
		case <-time.After(progressFlushEvery):
		case <-e.quit:
			return
		}
		if c, err := e.use(); err == nil {
			_ = c.progress.File.Sync() // if the disk stays faulty, the next commit reports that
			c.release()
		}
	}
}
