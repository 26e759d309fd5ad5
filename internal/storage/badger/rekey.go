package badger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/crypt"
	"github.com/hessonite/kv/internal/storage/journal"
)

// A directory gets its first key, or another one, at the end of Open: the base is recovered and
// safe, and nothing is committed yet. The base is copied into a new database, key by key and with
// the same versions, so the node is the same member at the same place. The copy is read again,
// compared and flushed. Then one change of META names both the copy and its key.
//
// Before that change the copy is a leftover, as of a sync, and after it the old base is. The next
// Open removes either.

// rekeyStep is after how many bytes a copy looks at the context and at the disk's free space.
const rekeyStep = 1 << 20

// needsRekey reports whether the directory has another key than the wanted one.
func (e *Engine) needsRekey() bool { return e.dir.Key != e.o.Keys.Wanted() }

// rekey returns the content that has replaced old. It closes old in any case.
func (e *Engine) rekey(ctx context.Context, old *content) (*content, error) {
	d := e.dir
	key := e.o.Keys.Wanted()
	began := time.Now()
	e.log.Info("encrypting the store with a new key", "dir", e.o.Dir, "key_id", key.ID(),
		"bytes", old.stats.Live())
	name := d.NewName(datadir.StorePrefix)
	c, err := e.copyBase(ctx, old, d.File(name), key)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("encrypt it (the data and its key are as before): %w",
			diskerr.Explain(d.Path, err)), d.FS.RemoveAll(d.File(name)), e.keepBase(old))
	}
	if err = d.SwitchKey(name, key); err == nil {
		err = e.o.Hooks.at("rekey: decided")
	}
	if err == nil {
		err = d.FinishSwitch()
	}
	if err != nil { // both stay, for the next Open
		return nil, errors.Join(err, old.close(), c.close())
	}
	if err := cmp.Or(old.destroy(), d.FS.Sync(d.Path)); err != nil {
		return nil, errors.Join(diskerr.Explain(d.Path, err), c.close())
	}
	e.log.Info("the store is encrypted", "dir", e.o.Dir, "key_id", key.ID(),
		"took", time.Since(began))
	for _, dir := range Asides(e.o.Dir) {
		e.log.Warn("a damaged store that was set aside does not get the new key", "dir", dir,
			"remedy", "move it to a safe place, or remove it when nothing is missing")
	}
	return c, nil
}

// keepBase closes the directory after a copy has failed. Otherwise a restart of the machine would
// cost the data its identity.
func (e *Engine) keepBase(old *content) error {
	fault := old.monitor.Err()
	if err := old.close(); err != nil || fault != nil {
		return err
	}
	return e.dir.NoteClosed()
}

// copyBase returns a safe copy of a content, in a new directory. After an error it is closed.
func (e *Engine) copyBase(
	ctx context.Context, old *content, dir string, key *crypt.Key,
) (*content, error) {
	if err := e.space.Need(e.o.MinFree + old.stats.Live()); err != nil {
		return nil, fmt.Errorf("a copy of %d bytes needs space: %w", old.stats.Live(), err)
	}
	b, err := e.newBuilder(dir, key)
	if err != nil {
		return nil, err
	}
	seed := maphash.MakeSeed()
	sum, err := e.eachEntry(ctx, old, seed, b.Copy)
	if err == nil {
		_, err = b.Finish()
	}
	if err = cmp.Or(err, e.o.Hooks.at("rekey: copied")); err != nil {
		b.Discard()
		return nil, err
	}
	s, err := e.openStoreWith(dir, key, 0)
	if err != nil {
		return nil, err
	}
	c := newContent(s, &e.o.Hooks)
	if err = e.loadCopy(ctx, c, old, seed, sum); errors.Is(err, storage.ErrDamaged) {
		err = fmt.Errorf("%w: the copy is not what was written: %s", storage.ErrDisk, err.Error())
	}
	if err == nil {
		err = c.takeJournal(old.tail.Load(), func() bool {
			return ctx.Err() != nil || e.checkDisk() != nil
		})
	}
	if err = cmp.Or(err, old.monitor.Err(), c.monitor.Err()); err != nil {
		return nil, errors.Join(err, c.destroy())
	}
	return c, nil
}

// loadCopy loads a copy, and verifies that it has all entries that old has counted and yielded.
func (e *Engine) loadCopy(
	ctx context.Context, c, old *content, seed maphash.Seed, sum uint64,
) error {
	if err := c.load(); err != nil {
		return err
	}
	got, err := e.eachEntry(ctx, c, seed, func(*badger.Entry, uint64) error { return nil })
	if err != nil {
		return err
	}
	if got != sum || c.seq != old.seq || c.base.LSN != old.base.LSN {
		return fmt.Errorf("%w: it differs from the original", storage.ErrDamaged)
	}
	c.since = c.seq
	c.head.Store(uint64(c.base.LSN))
	c.storedLSN.Store(uint64(c.base.LSN))
	return e.loadIndex(c)
}

// eachEntry calls f with all that a content holds, in the order of the keys, each with its version.
// It returns a hash of that.
func (e *Engine) eachEntry(
	ctx context.Context, c *content, seed maphash.Seed, f func(*badger.Entry, uint64) error,
) (sum uint64, err error) {
	defer c.guard(faults(), &err)
	txn := c.read(c.seq)
	defer txn.Discard()
	scan, err := c.beginScan(layout.DataStart, false)
	if err != nil {
		return 0, err
	}
	it := txn.NewIterator(badger.IteratorOptions{})
	defer it.Close()
	var h maphash.Hash
	h.SetSeed(seed)
	unchecked := rekeyStep
	for it.Rewind(); it.Valid(); it.Next() {
		x := it.Item()
		entry := &badger.Entry{Key: x.KeyCopy(nil), UserMeta: x.UserMeta()}
		// The long value of a leftover may be gone. Its key stays, for the remover and the index.
		if !c.leftOver(txn, x) || !inValueLog(x) && x.ValueSize() < layout.ValueThreshold {
			if entry, err = c.itemAgain(txn, x); err != nil {
				return 0, err
			}
		}
		if unchecked += len(entry.Key) + len(entry.Value); unchecked >= rekeyStep {
			unchecked = 0
			if err := cmp.Or(ctx.Err(), e.checkDisk(), e.o.Hooks.at("rekey: step")); err != nil {
				return 0, err
			}
		}
		maphash.WriteComparable(&h,
			[...]uint64{x.Version(), uint64(entry.UserMeta), uint64(len(entry.Key))})
		_, _ = h.Write(entry.Key) // cannot fail
		_, _ = h.Write(entry.Value)
		if err := f(entry, x.Version()); err != nil {
			return 0, err
		}
	}
	return h.Sum64(), scan.verifyAll()
}

// takeJournal makes the state of a copy safe. Its journal gets the tail of the original's, so that
// watches and replicas go on. If that cannot be read, or time or space run out, it begins empty.
func (c *content) takeJournal(tail *journal.Journal, mustStop func() bool) error {
	floor := tail.Floor()
	if err := c.openJournal(progress.Safe{At: journal.Start(1, floor)},
		journal.Position{}); err != nil {
		return err
	}
	j := c.journal.Load()
	for run, err := range tail.Runs(floor) {
		if err != nil || mustStop() {
			break
		}
		if _, err := j.Append(run); err != nil {
			return err
		}
	}
	end, err := j.Flush()
	if err != nil {
		return err
	}
	c.at = end
	if end.LSN != c.base.LSN {
		return c.beginJournal()
	}
	if err := c.progress.Restart(c.seq, c.at); err != nil {
		return err
	}
	c.offer()
	if err := c.secure(); err != nil {
		return err
	}
	return c.fs.Sync(c.dir) // the file with the safe position is new
}
