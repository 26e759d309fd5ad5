package badger

import (
	"cmp"
	"time"
)

// Two goroutines flush beside the committer. Both sleep while nothing is written.

// flushEvery returns how soon after a commit the flusher calls flushJournal.
func (s Sync) flushEvery() time.Duration {
	switch s.Mode {
	case SyncAlways:
		return progressFlushEvery
	case SyncEvery:
		return min(s.Every, journalFlushEvery)
	}
	return journalFlushEvery
}

// flusher flushes the journal a moment after it has grown, until the engine ends.
func (e *Engine) flusher() {
	for e.await(e.unflushed, nil) && e.await(nil, time.After(e.o.Sync.flushEvery())) {
		e.withBase(func(c *content) {
			if e.flushed(c, c.flushJournal()) != nil && e.queue.Err() == nil {
				signal(e.unflushed)
			}
		})
	}
}

// securer moves the safe position and trims the journal, until the engine ends.
func (e *Engine) securer() {
	for e.await(e.changed, nil) && e.await(e.safeDue, time.After(safeAfter)) {
		e.withBase(e.secureAndTrim)
	}
}

// securingLimit returns how long commits may go on beside one turn of the securer. If the next turn
// is due already, they must not make the replay after a crash ever longer.
func (e *Engine) securingLimit() time.Duration {
	if len(e.safeDue) > 0 {
		return overdueAfter
	}
	return securingOverdueAfter
}

// hurrySecurer has the securer take a turn now.
func (e *Engine) hurrySecurer() {
	signal(e.safeDue)
	signal(e.changed)
}

// await waits for a token or a timer. It returns false if the engine ends.
func (e *Engine) await(token <-chan struct{}, timer <-chan time.Time) bool {
	select {
	case <-token:
	case <-timer:
	case <-e.quit:
		return false
	}
	return true
}

func (e *Engine) withBase(f func(*content)) {
	if c, err := e.use(); err == nil {
		defer c.release()
		f(c)
	}
}

func (e *Engine) secureAndTrim(c *content) {
	if err := cmp.Or(e.secure(c), e.trim(c)); err != nil && e.queue.Err() == nil {
		e.log.Warn("cannot flush the database or trim the journal; the next turn tries again",
			"dir", e.o.Dir, "error", err)
		signal(e.changed)
	}
}
