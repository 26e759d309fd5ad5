package badger

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/crypt"
	"github.com/hessonite/kv/internal/storage/journal"
)

// Badger is never flushed for a write. Now and then the engine flushes the journal and all of
// Badger's files, and records that state as the safe position. After a crash, Open goes back to it
// and replays the journal (recover.go). So nothing may go that this state needs: neither its
// versions (letGo), nor its long values (clean), nor the journal behind it (trim).

const (
	// A new safe position is due after safeBytes, or after safeAfter.
	safeBytes = 16 << 20
	safeAfter = 10 * time.Second
	// A change counts as at least changeBytes, because a recovery looks up its key several times.
	changeBytes = 512
	// journalFlushEvery is the longest that the journal stays unflushed.
	journalFlushEvery = time.Second
	// progressFlushEvery bounds how far PROGRESS is behind after a loss of power, with SyncAlways.
	progressFlushEvery = 100 * time.Millisecond
)

// safety is the part of a content that lets it outlast a crash.
type safety struct {
	// journal is nil in memory, and in a staging store. tail is the same journal, except while an
	// install makes it that of other data.
	journal, tail atomic.Pointer[journal.Journal]
	// securing runs while the safe position moves or the journal is trimmed, and flushing while
	// another than the committer flushes the journal. They are begun in this order, after the pen.
	securing, flushing chore
	counted            progress.Safe    // whose stats are saved; only used while securing
	flushedBelow       atomic.Uint64    // the value logs with lower numbers are finished and flushed
	found              journal.Position // where Open has found the journal's end

	// content.mu guards these. offered is the state that becomes safe next.
	offered, safe progress.Safe

	// Only the writer uses the following fields.

	at          journal.Position // after the last run that is stored
	since       uint64           // see progress.Safe
	unsafeBytes int64            // stored since a safe position was last asked for
}

// offer makes the database's state the next safe position, unless readers do not see all of it. The
// writer calls it.
func (e *Engine) offer(c *content) {
	if c.failed != nil || c.seq != c.readSeq.Load() || !c.offer() {
		return
	}
	signal(e.changed)
	if c.unsafeBytes >= safeBytes {
		c.unsafeBytes = 0
		signal(e.safeDue)
	}
}

// offer reports whether the state is a new one.
func (c *content) offer() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.offered
	c.offered = progress.Safe{Seq: c.seq, Since: c.since, At: c.at}
	return c.offered != old
}

// secure makes the offered state safe.
func (c *content) secure() error {
	defer c.securing.begin()()
	c.mu.RLock()
	offered := c.offered
	safe := c.safe
	counts := c.countsLocked(c.offered)
	c.mu.RUnlock()
	if c.journal.Load() == nil {
		return nil
	}
	if offered != safe {
		if err := c.flushJournal(); err != nil {
			return err
		}
		if err := c.record(offered); err != nil {
			return err
		}
	}
	c.saveCounts(offered, counts)
	return nil
}

// record flushes the database, and records a safe position. The caller has begun securing.
func (c *content) record(s progress.Safe) error {
	if err := c.syncFiles(); err != nil {
		return err
	}
	// No safe state may point into a value log whose number could be used again.
	if err := cmp.Or(c.ledger.Update(c.logSize()), c.ledger.Save(c.fs)); err != nil {
		return err
	}
	if err := c.safeFile.Write(s); err != nil {
		return err
	}
	c.mu.Lock()
	c.safe = s
	c.mu.Unlock()
	return c.hooks.at("safe")
}

// secure makes the offered state safe, unless the engine has a fault.
func (e *Engine) secure(c *content) error {
	if err := e.queue.Err(); err != nil {
		return err
	}
	return e.flushed(c, c.secure())
}

// letGoUpTo reports whether neither a reader nor a recovery needs the states before a sequence
// number any more, and lets Badger discard them. It waits for a flush, but not for readers.
func (e *Engine) letGoUpTo(c *content, seq uint64) (bool, error) {
	// After a job, the writer has offered all that is stored.
	if err := e.doOn(c, func() error { return nil }); err != nil {
		return false, err
	}
	if c.safeSeq() < seq {
		if err := e.secure(c); err != nil {
			return false, err
		}
	}
	err := e.doOn(c, func() error {
		// Each call has an effect only if the reads that ran at the call before have ended.
		for range 3 {
			c.letGo()
		}
		return nil
	})
	return err == nil && min(c.readersAt.Load(), c.safeSeq()) >= seq, err
}

func (c *content) safeSeq() uint64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.safe.Seq
}

// flushed deals with the outcome of a flush. If that has failed, data may be lost, and the next
// flush may succeed all the same. So nothing more is committed, unless the content has been
// replaced meanwhile. A file that could not even be opened can be flushed later.
func (e *Engine) flushed(c *content, err error) error {
	if err == nil {
		return nil
	}
	mayRetry := disk.CouldNotOpen(err)
	err = fmt.Errorf("flush %s: %w", c.dir, diskerr.Explain(e.o.Dir, err))
	if !mayRetry && e.cur.Load() == c && e.queue.Err() == nil {
		e.fail(err)
	}
	return err
}

// beginJournal makes the database's state safe, with an empty journal of the next generation. It
// follows each change that the log does not explain. The writer calls it while nothing is
// committed.
func (c *content) beginJournal() error {
	if c.inMemory {
		return nil
	}
	defer c.securing.begin()()
	c.tail.Store(nil)
	last, err := journal.LastGeneration(c.dir)
	if err != nil {
		return err
	}
	last = max(last, c.at.Generation, c.safeFile.Found.At.Generation,
		c.progress.Found.Reached.Generation)
	start := progress.Safe{Seq: c.seq, Since: c.since, At: journal.Start(last+1, c.base.LSN)}
	if err := c.record(start); err != nil {
		return err
	}
	c.at = start.At
	c.offer() // the safe position must not go back, even if the rest fails
	if err := c.openJournal(start, journal.Position{}); err != nil {
		return err
	}
	c.mu.RLock()
	counts := c.countsLocked(start)
	c.mu.RUnlock()
	c.saveCounts(start, counts)
	return c.progress.Restart(c.seq, c.at)
}

// openJournal opens the journal of a safe position, in place of an earlier one. See
// journal.Options for reached.
func (c *content) openJournal(safe progress.Safe, reached journal.Position) error {
	j, err := journal.Open(c.dir, safe.At, journal.Options{Reached: reached, Prefill: c.always,
		FS: c.fs, Key: c.journalKey()})
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.at = safe.At
	c.offered = safe
	c.safe = safe
	c.mu.Unlock()
	c.tail.Store(j)
	defer c.flushing.begin()()
	if old := c.journal.Swap(j); old != nil {
		return old.Close()
	}
	return nil
}

// journalKey returns the key of the journal, or nil. The content must know its ID.
func (c *content) journalKey() *crypt.Key { return c.key.For(fmt.Sprintf("journal %016x", c.id)) }

// close closes the journal and the database. Nobody may use them any more.
func (c *content) close() (err error) {
	if j := c.journal.Load(); j != nil {
		err = j.Close()
	}
	return errors.Join(err, c.store.close())
}

// flushJournal flushes what is committed. With SyncAlways that is done, and it flushes PROGRESS.
func (c *content) flushJournal() error {
	defer c.flushing.begin()()
	j := c.journal.Load()
	switch {
	case j == nil:
	case c.always:
		_ = c.progress.File.Sync() // if the disk stays faulty, the next commit reports that
	default:
		_, err := j.Flush()
		return err
	}
	return nil
}
