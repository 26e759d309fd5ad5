package badger

import (
	"errors"
	"time"
)

// The sweeper checks once in forgetEvery turns whether anything was written since the last check.
const forgetEvery = 60

// sweeper frees the space of long values that nobody needs any more. It also fills the state
// cache, clears it while nothing is written, frees an idle scan cache, and has the journal trimmed.
func (e *Engine) sweeper() {
	t := time.NewTicker(renewEvery)
	defer t.Stop()
	var r renewal
	wasFull := false
	for n, idle := 1, (idleness{}); ; n++ {
		select {
		case <-e.quit:
			return
		case <-t.C:
		}
		e.learnIfDue()
		if err := e.renew(&r); err != nil && !errors.Is(err, errQuit) &&
			!e.closed.Load() && e.queue.Err() == nil {
			e.log.Warn("cannot free the space of values that were replaced",
				"dir", e.o.Dir, "error", err)
			r.again = time.Now().Add(forgetEvery * renewEvery)
		}
		if full := e.space.Full.Load(); full && !wasFull || n%forgetEvery == 0 {
			e.hurrySecurer()
		}
		wasFull = e.space.Full.Load()
		if n%forgetEvery != 0 {
			continue
		}
		e.cur.Load().forgetGaps()
		e.cur.Load().cache.Sweep()
		if idle.since(e.written.Load()) {
			e.clearCaches()
		}
	}
}

// idleness finds out whether anything was written between two checks.
type idleness struct{ written int64 }

func (i *idleness) since(written int64) bool {
	same := i.written == written
	i.written = written
	return same
}
