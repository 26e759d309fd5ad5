package badger

import (
	"errors"
	"time"
)

// The sweeper checks once in forgetEvery turns whether anything was written since the last check.
const forgetEvery = 60

// sweeper frees the space of values that nobody needs any more. It also fills the state
// cache, clears it while nothing is written, frees idle entries, finds empty partitions, and has
// the journal trimmed.
func (e *Engine) sweeper() {
	t := time.NewTicker(renewEvery)
	defer t.Stop()
	var r cleaning
	var s shrinking
	wasFull, states := false, e.o.Memory.States()
	for n, idle := 1, (idleness{}); ; n++ {
		select {
		case <-e.quit:
			return
		case <-t.C:
		}
		if share := e.o.Memory.States(); share != states {
			states = share
			e.known.Limit(share)
		}
		e.learnIfDue()
		e.withBase(func(c *content) {
			_ = c.followTables() // the monitor has heard of a fault
			e.heedCopies(c)
			if n%emptyEvery == 0 {
				e.findEmptyPartitions(c)
			}
			_ = c.fitIndexCache() // the monitor has heard of a fault
			if e.warnOfSpace(e.clean(&r, c)) {
				r.again = time.Now().Add(forgetEvery * renewEvery)
			}
			if e.warnOfSpace(e.shrink(&s, c)) {
				s.past, s.again = 0, time.Now().Add(forgetEvery*renewEvery)
			}
		})
		if full := e.space.Full.Load(); full && !wasFull || n%forgetEvery == 0 {
			e.hurrySecurer()
		}
		wasFull = e.space.Full.Load()
		if n%forgetEvery != 0 {
			continue
		}
		e.cur.Load().forgetGaps()
		e.entries.ClearIfIdle()
		if idle.since(e.written.Load()) {
			e.known.Clear()
		}
	}
}

// warnOfSpace logs an error that kept space from being freed, and reports whether there was one.
// The end of the engine and its fault do not count.
func (e *Engine) warnOfSpace(err error) bool {
	if err == nil || errors.Is(err, errQuit) || e.closed.Load() || e.queue.Err() != nil {
		return false
	}
	e.log.Warn("cannot free the space of values that were replaced or deleted",
		"dir", e.o.Dir, "error", err)
	return true
}

// idleness finds out whether anything was written between two checks.
type idleness struct{ written int64 }

func (i *idleness) since(written int64) bool {
	same := i.written == written
	i.written = written
	return same
}
