package badger

import (
	"github.com/hessonite/kv/internal/storage"
)

// CommitPoint implements storage.Durable.
func (e *Engine) CommitPoint() storage.CommitPoint { return e.point.Get() }

// SetCommitPoint implements storage.Durable.
func (e *Engine) SetCommitPoint(to storage.CommitPoint) { e.point.Set(to) }

// savePoint writes the commit point if it has changed. The caller has the pen.
func (e *Engine) savePoint() {
	if c := e.cur.Load(); e.point.Disarm() && !c.inMemory {
		_ = c.progress.Rewrite() // if the disk stays faulty, the next commit reports that
		signal(e.unflushed)
	}
}
