package badger

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/groupid"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/journal"
)

// A copy of a directory that was not closed may have been made after its process had died, or file
// by file while that ran. Nothing in it says which. So each file may be of another moment, cut
// short, or missing. With Options.Whole, Open takes such a copy only if these checks prove that it
// is a whole prefix of the history. Each rests on the format of one kind of file.
//
//  1. MANIFEST grows by whole entries, so it lists the tables of one moment. Tables never change,
//     and Dir.Verify has checked all of them in full. Memtables become tables in their order, so
//     the tables have the effect of all transactions up to their highest version, Dir.Tabled.
//
//  2. A compaction keeps the last version of each key, but may discard earlier ones up to the safe
//     position of its time. That may be later than the one in the copy's SAFE. So only a state at
//     or after Tabled is certain, and the recovery starts from such a state (certainStart).
//
//  3. The transactions from Tabled to that state are in the logs of memtables. Each has a checksum,
//     and they are numbered without a gap. So a log that is missing or too old shows (hasGap).
//
//  4. A log that was copied before it became a table may bring back a key that has since been
//     deleted. It can neither hide nor change one, because its versions are the older ones. So the
//     keys are right if they are as many as the ring says (count).
//
//  5. Value logs only grow, their numbers are not used again, and each value has a checksum. All
//     long values of the state are read (holes). VLOGS is only a hint, and is not relied on.
//
//  6. The checksums of the journal form one chain from the position of that state. So the replay
//     adds whole log entries in their order, and skips none.
//
//  7. PROGRESS is written before a commit is acknowledged, and the journal must reach the position
//     that it names. So a copy of a directory at rest has all acknowledged writes, even if it lacks
//     a file. One that was made under writes has those up to the time at which PROGRESS was read.
//
// This assumes that nobody opened, reset or restored the original during the copy. And no file can
// tell whether the original has gone on since. So the data moves to a new group, as in a restore.

// ErrNotWhole is the error of Open for a copy that does not meet Options.Whole.
var ErrNotWhole = errors.New("it is a copy of a directory that was not closed, and is incomplete")

// MixedStore reports whether Options.Dir is a copy of a directory that was not closed, and returns
// the ID of the original's store. It changes nothing, and leaves all faults to Open.
func MixedStore(o Options) (_ cluster.StoreID, mixed bool) {
	if !Exists(o.Dir) {
		return cluster.StoreID{}, false
	}
	d, err := datadir.Open(o.directory())
	if err != nil {
		return cluster.StoreID{}, false
	}
	_ = datadir.Unlock(d.Lock) // closing the file ends the lock too
	return d.Meta.Store, d.Left.Mixed && d.Meta.Ready
}

// loadWhole is loadBase for a copy that has to prove whole. A refusal removes none of the evidence,
// so the next call comes to the same result.
func (e *Engine) loadWhole(ctx context.Context, c *content) error {
	switch err := e.recoverWhole(ctx, c); {
	case errors.Is(err, errUnsafe):
		return fmt.Errorf("%w: its tables and logs lack transactions, or are of different moments",
			ErrNotWhole)
	case err != nil:
		return err
	}
	err := c.storeHistory(cluster.History{Group: groupOfCopy(c.base.History.Group),
		Reigns: []cluster.Reign{{Epoch: 1, ID: cluster.NewReignID(), First: 1}}})
	if err == nil {
		err = c.beginJournal()
	}
	if err != nil {
		return err
	}
	return e.o.Whole()
}

// recoverWhole is recover without any of its allowances for a loss.
func (e *Engine) recoverWhole(ctx context.Context, c *content) (err error) {
	reached := c.progress.Found.Reached
	if !e.dir.Left.Journaled || c.safeFile.Found.Seq == 0 || reached == (journal.Position{}) {
		return fmt.Errorf("%w: %s or %s is missing or damaged, or its process was still starting",
			ErrNotWhole, progress.SafeName, progress.FileName)
	}
	if c.safeFile.Found, err = e.certainStart(c); err != nil {
		return err
	}
	l, err := e.loadSafe(c)
	switch {
	case err != nil:
		return err
	case len(l.holes) > 0:
		return fmt.Errorf("%w: it has lost %v", ErrNotWhole, &l)
	case l.installing:
		return errUnsafe
	}
	if err := c.findings.err(); err != nil {
		return err
	}
	err = c.openJournal(c.safeFile.Found, reached)
	if errors.Is(err, storage.ErrDamaged) {
		return fmt.Errorf("%w: its journal lacks commits up to LSN %d", ErrNotWhole, reached.LSN)
	} else if err != nil {
		return err
	}
	c.found = c.journal.Load().End()
	// The undo writes states that no history has. A start after a crash must not begin at these.
	if err := c.record(c.safeFile.Found); err != nil {
		return err
	}
	if err := c.undo(ctx, &l); err != nil {
		return err
	}
	if err := c.replay(ctx); err != nil {
		return err
	}
	if len(c.base.History.Reigns) == 0 {
		return fmt.Errorf("%w: the original had lost data before", ErrNotWhole)
	}
	for i := range c.stats.Shards {
		if c.stats.Shards[i].Hidden.Markers > 0 {
			return fmt.Errorf("%w: a split has moved some of its data to another node", ErrNotWhole)
		}
	}
	return nil
}

// certainStart returns the position from which a copy is recovered: its safe position if the tables
// have nothing later, and otherwise the last state of the database. The result has no Since, so no
// gap after the tables is excused.
func (e *Engine) certainStart(c *content) (progress.Safe, error) {
	safe := c.safeFile.Found
	if safe.Seq >= e.dir.Tabled {
		return progress.Safe{Seq: safe.Seq, At: safe.At}, nil
	}
	now := newContent(c.store, c.hooks)
	last, err := now.loadFacts(latest, true)
	if err != nil {
		return safe, err
	}
	at, err := journal.Seek(c.dir, safe.At, last.LSN, now.journalKey())
	if err == nil && (at.LSN != last.LSN || last.Seq < e.dir.Tabled) {
		err = errUnsafe
	}
	return progress.Safe{Seq: last.Seq, At: at}, err
}

// groupOfCopy returns a new group for the data of a copy. Its original may have handed out later
// versions and fencing tokens. Those versions are void in another group, and the time in its ID
// raises the tokens.
func groupOfCopy(original cluster.GroupID) cluster.GroupID {
	return groupid.Copied(max(time.Now().UnixMilli(), groupid.RestoredAt(original)+1))
}
