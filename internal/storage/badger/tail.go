package badger

import (
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/journal"
	"github.com/hessonite/kv/internal/storage/logentry"
)

// The journal keeps more than a recovery needs: a tail, from which watches and replicas go on.

const (
	defaultJournalBytes = 64 << 20
	tailAge             = 24 * time.Hour
)

// TailFloor implements storage.Tail.
func (e *Engine) TailFloor() (cluster.LSN, bool) {
	j := e.cur.Load().tail.Load()
	if j == nil || e.o.JournalBytes < 0 {
		return 0, false
	}
	return j.Floor(), true
}

// ReadTail implements storage.Tail.
func (e *Engine) ReadTail(after, last cluster.LSN, size int) (b []byte, ok bool) {
	c := e.cur.Load()
	j := c.tail.Load()
	if j == nil || e.o.JournalBytes < 0 || j.End().LSN < last {
		return nil, false
	}
	for run, err := range j.Runs(after) {
		if err != nil {
			if !errors.Is(err, journal.ErrGone) && e.cur.Load().tail.Load() == j {
				e.log.Warn("cannot read the journal: watches and replicas that need this part "+
					"begin anew", "dir", e.o.Dir, "error", err, "remedy", "check the disk")
				e.hurrySecurer() // a recovery must not need it
			}
			return b, len(b) > 0
		}
		for rest := run.Entries; len(rest) > 0; rest = rest[logentry.Size(rest):] {
			entry := rest[:logentry.Size(rest)]
			switch lsn := logentry.LSN(entry); {
			case lsn > last, len(b) > 0 && len(b)+len(entry) > size:
				return b, true
			case lsn > after:
				b = append(b, entry...)
			}
		}
	}
	return b, true
}

// trim removes what the tail has too much. While the disk is short of space, that is all of it.
func (e *Engine) trim(c *content) error {
	defer c.securing.begin()()
	c.mu.RLock()
	safe := c.safe.At
	c.mu.RUnlock()
	j, keep := c.journal.Load(), e.o.JournalBytes
	if j == nil {
		return nil
	}
	if e.space.Full.Load() {
		keep = 0
	}
	return j.Trim(safe, keep, time.Now().Add(-tailAge))
}
