package badger

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// Reset implements storage.Engine. An empty database replaces the present one, which is removed.
// That also ends a fault, unless the disk does not even accept the empty database.
func (e *Engine) Reset() error {
	return e.onWriter(func() error {
		name := e.dir.NewName(datadir.StorePrefix)
		c, err := e.newContent(e.storePath(name))
		if err != nil {
			return err
		}
		if err := e.switchTo(c, name); err != nil {
			return errors.Join(fmt.Errorf("reset: %w", err), c.destroy())
		}
		e.stalls.Reset()
		e.queue.Revive()
		return nil
	})
}

func (e *Engine) storePath(name string) string {
	if e.dir.Path == "" {
		return ""
	}
	return e.dir.File(name)
}

// switchTo durably makes another content the base, and releases the old one. The writer calls
// it.
func (e *Engine) switchTo(c *content, name string) error {
	if err := e.o.Hooks.at("switch: before"); err != nil {
		return err
	}
	if old := e.cur.Load(); e.setsAside(old) {
		if err := datadir.MarkDamaged(e.dir.FS, old.dir); err != nil {
			return diskerr.Explain(e.dir.Path, err)
		}
	}
	if e.dir.Path != "" {
		if err := e.dir.SetCurrent(name); err != nil {
			var unsure *disk.UnsureError
			if errors.As(err, &unsure) {
				// The next Open may find either of them. So nothing may be committed that it might
				// not see, and neither may be removed.
				c.kept.Store(true)
				e.cur.Load().kept.Store(true)
				e.fail(err)
			}
			return err
		}
	}
	// From here on the new content is the base, whatever happens.
	if err := e.o.Hooks.at("switch: decided"); err != nil {
		e.fail(err)
	}
	e.entries.Suspend()
	old := e.setBase(c)
	e.restart(c.base)
	old.endCaptures(storage.ErrClosed)
	old.release()
	e.wg.Go(func() {
		<-old.drained
		if err := e.discard(old); err != nil {
			e.log.Warn("cannot remove the former data; the next start will",
				"dir", old.dir, "error", err)
		}
	})
	return nil
}

// discard closes a content that was the base, and removes it or sets it aside.
func (e *Engine) discard(old *content) error {
	if e.setsAside(old) {
		return errors.Join(old.close(), e.dir.KeepAside(filepath.Base(old.dir)))
	}
	return old.destroy()
}

func (e *Engine) setsAside(c *content) bool {
	return e.o.SetAside && c.dir != "" && errors.Is(c.monitor.Err(), storage.ErrDamaged)
}

// DropSlots implements storage.Engine. Before it removes the first key, it raises the horizons of
// the shards concerned to the base's LSN, because nothing remains that would tell others what was
// dropped. If DropSlots is interrupted, it has to be called again.
func (e *Engine) DropSlots(slots cluster.SlotSet) error {
	return e.do(func(c *content) error {
		e.entries.Suspend()
		defer e.entries.Resume()
		defer e.known.Clear()
		if err := c.dropSlots(slots); err != nil {
			return fmt.Errorf("drop slots: %w", diskerr.Explain(e.o.Dir, err))
		}
		if err := c.beginJournal(); err != nil {
			err = fmt.Errorf("drop slots: %w", diskerr.Explain(e.o.Dir, err))
			e.fail(err) // the next Open may find either journal
			return err
		}
		return nil
	})
}

func (c *content) dropSlots(slots cluster.SlotSet) error {
	lsn := c.base.LSN
	b := c.begin()
	defer func() { b.discard() }()
	b.horizons = true
	for s := range slots.Shards() {
		generation := c.stats.Shards[s].Generation + 1
		sd := b.d.Shard(s)
		sd.Changed = &lsn
		sd.Horizon = &lsn
		sd.Generation = &generation
	}
	if err := b.commitBase(lsn); err != nil {
		return err
	}
	for s := range slots.Shards() {
		// Receipts go last: what an interruption leaves may be adopted.
		for _, hidden := range []bool{false, true} {
			which := func(key []byte) bool {
				return slots.Has(layout.SlotOf(key)) && layout.IsHidden(key) == hidden
			}
			if err := c.drop(s, which); err != nil {
				return err
			}
		}
	}
	return nil
}

// dropStep is how many keys one step drops. It drops fewer if they have safeBytes.
const dropStep = 4096

// drop removes keys of a shard, in several transactions.
func (c *content) drop(s cluster.Shard, which func(key []byte) bool) error {
	b := c.begin()
	defer func() { b.discard() }()
	return b.dropShard(s, which, func() error {
		before := c.stats.Shards[s].Live
		err := b.commitBase(c.base.LSN)
		*b = *c.begin() // dropShard continues with it
		// An undo would have to copy all that was dropped since the safe position.
		if c.unsafeBytes += before - c.stats.Shards[s].Live; err == nil &&
			c.unsafeBytes >= safeBytes {
			c.unsafeBytes = 0
			c.offer()
			if err = c.secure(); err != nil {
				c.monitor.Fail(err) // the next flush may succeed without the data
			}
		}
		return err
	})
}

// dropShard removes keys of a shard. It calls full when the transaction is full, and at the end.
func (b *batch) dropShard(s cluster.Shard, which func(key []byte) bool, full func() error) error {
	c := b.c
	var from []byte
	for more := true; more; {
		more = false
		n, size := 0, 0
		var failed error
		err := c.eachUntil(s, from, c.seq, func(key []byte, st layout.State) bool {
			if !which(key) {
				return true
			}
			if n == dropStep || size >= safeBytes || !b.fitsKey(key, nil) {
				more, from = true, bytes.Clone(key)
				return false
			}
			failed = b.remove(bytes.Clone(key), st)
			n, size = n+1, size+st.Size
			return failed == nil
		})
		if err = errors.Join(err, failed); err == nil && n > 0 {
			err = full()
		}
		if err != nil {
			return err
		}
	}
	return nil
}
