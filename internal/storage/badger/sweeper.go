package badger

import (
	"errors"
	"time"
)

// The sweeper checks once in forgetEvery turns whether the caches are still in use.
const forgetEvery = 60

// sweeper frees the space of values that nobody needs any more. It also fills the state
// cache, clears it while next to nothing is written, frees idle entries, finds empty partitions,
// and has the journal trimmed.
func (e *Engine) sweeper() {
	t := time.NewTicker(renewEvery)
	defer t.Stop()
	var r cleaning
	var s shrinking
	wasFull, states := false, e.o.Memory.States()
	for n, idle := 1, (idleness{}); e.learnUntil(t.C); n++ {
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
		if idle.since(e.written.Load(), e.known.Bytes()) {
			e.known.Clear()
		}
	}
}

// learnUntil waits for a tick, and returns false if the engine ends first. Bulk work would be
// over by then, so it fills the state cache as soon as that is worth it.
func (e *Engine) learnUntil(tick <-chan time.Time) bool {
	for {
		select {
		case <-e.quit:
			return false
		case <-tick:
			return true
		case <-e.known.Missed():
			e.learnIfDue()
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

// idleness finds out whether next to nothing was written between two checks. A host without work
// still writes a little, such as its leases.
type idleness struct{ written int64 }

// keptPerWritten is how many bytes of the state cache one written byte keeps until the next check.
const keptPerWritten = 1024

// since takes the bytes that were ever written, and the size of the state cache.
func (i *idleness) since(written, states int64) bool {
	more := written - i.written
	i.written = written
	return more <= states/keptPerWritten
}
