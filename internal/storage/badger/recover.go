package badger

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/queue"
	"github.com/hessonite/kv/internal/storage/badger/stats"
	"github.com/hessonite/kv/internal/storage/journal"
)

// After a crash, Badger may have kept any part of what it got after the safe position: a log of a
// memtable without the long values that it points to, or a later log without an earlier one. So
// Open trusts none of that. It first undoes it, and then replays the journal as far as that is
// whole. A replay alone would not do: a key that only the lost part of the journal has written
// would keep its value, or a pointer to a value that is lost.
//
// Both steps write new versions, and leave the safe position where it is. So a crash during a
// recovery only leaves more to undo.

// errUnsafe says that the database does not have the state of its safe position.
var errUnsafe = errors.New("its safe position is damaged")

// recover loads a database that a process with a journal did not close. If the error is errUnsafe,
// it has changed nothing.
func (e *Engine) recover(ctx context.Context, c *content) (err error) {
	defer func() {
		if errors.Is(err, storage.ErrDamaged) {
			c.suspect()
		}
	}()
	l, err := e.loadSafe(c)
	if err != nil {
		return err
	}
	if len(l.holes) > 0 && e.dir.Left.Whole {
		if err := e.admit(c, &l); err != nil {
			return err
		}
	}
	if err := e.findJournal(c); err != nil {
		return err
	}
	if err := c.undo(ctx, &l); err != nil {
		return err
	}
	switch {
	case l.installing: // nothing is committed during an install
		return e.finishInstall(c)
	case len(l.holes) > 0:
		return c.replayOnSalvage(ctx, &l)
	}
	return c.replay(ctx)
}

// loadSafe loads the state of the safe position. Of all losses it accepts only long values. The
// stats and the key index are then not to be trusted.
func (e *Engine) loadSafe(c *content) (loss, error) {
	safe := c.safeFile.Found
	if safe.Seq == 0 {
		return loss{}, errUnsafe
	}
	l, err := e.findLoss(c, safe.Seq, max(e.dir.Tabled, safe.Since), c.checksValues())
	switch {
	case err != nil:
		return l, err
	case c.seq != safe.Seq || l.base.LSN != safe.At.LSN || l.gap || l.unfinished,
		l.installing && len(l.holes) > 0:
		return l, errUnsafe
	case len(l.holes) > 0:
		return l, nil
	}
	if err = c.count(); errors.Is(err, storage.ErrDamaged) {
		return l, errUnsafe
	}
	if err == nil && !l.installing {
		err = e.loadIndex(c) // each run of the recovery says how far the index can be trusted
	}
	return l, err
}

// replayOnSalvage is replay for a database that has lost long values. The result is no prefix of
// any history, whatever the journal says.
func (c *content) replayOnSalvage(ctx context.Context, l *loss) error {
	c.tail.Store(nil)
	if err := c.salvage(l); err != nil {
		return err
	}
	if err := c.replay(ctx); err != nil {
		return err
	}
	return c.salvage(&loss{base: layout.RingEntry{LSN: c.base.LSN}})
}

// findJournal opens the journal. It must have all that was acknowledged, unless a loss of power or
// a copy explains otherwise.
func (e *Engine) findJournal(c *content) error {
	// The last process may not have flushed the safe position, and other journals are removed now.
	if err := c.safeFile.Write(c.safeFile.Found); err != nil {
		return err
	}
	var reached journal.Position
	if e.dir.Left.Whole {
		reached = c.progress.Found.Reached
	}
	err := c.openJournal(c.safeFile.Found, reached)
	if errors.Is(err, storage.ErrDamaged) {
		if err = e.admit(c, &loss{journal: true}); err == nil {
			err = c.openJournal(c.safeFile.Found, journal.Position{})
		}
	}
	if err == nil {
		c.found = c.journal.Load().End()
	}
	return err
}

// replay stores what the journal has behind the safe position.
func (c *content) replay(ctx context.Context) error {
	j, d := c.journal.Load(), stats.NewDelta()
	var entries []*queue.Entry
	lsn, bytes := c.base.LSN, 0
	store := func() error {
		if lsn == c.base.LSN {
			return nil
		}
		if err := cmp.Or(ctx.Err(), c.monitor.Space()); err != nil {
			return err
		}
		defer func() { entries, bytes = nil, 0 }()
		const sorts = false // the changes of a key do not know each other
		return c.storeEntries(entries, lsn, d, sorts, nil, func([]*queue.Entry) {})
	}
	for run, err := range j.Behind(c.at) {
		switch {
		case err != nil:
		case run.Last == lsn:
			if err = store(); err == nil {
				err = c.replayHistory(run.Entries)
			}
		default:
			lsn, bytes = run.Last, bytes+len(run.Entries)
			if entries, err = queue.Decode(entries, run.Entries); err == nil && bytes >= maxRun {
				err = store()
			}
		}
		if err != nil {
			return fmt.Errorf("replay the journal: %w", err)
		}
	}
	c.at = j.End()
	return store()
}

func (c *content) replayHistory(note []byte) error {
	h, _, err := cluster.DecodeHistory(note)
	if err != nil {
		return diskerr.Damaged("history: %w", err)
	}
	return c.storeHistory(h)
}
