package badger

import (
	"bytes"
	"errors"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/clock/yield"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/mapped"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
)

// To renew a long value is to write it again by an ordinary transaction, so that its old value log
// can go (vlog_clean.go).

// renewRun is how many bytes one transaction renews. Writers can commit between two of these.
const renewRun = 2 << 20

var errQuit = errors.New("the engine is being closed")

// inValueLog reports whether a value is in a value log. For an entry, its flag says so. For the
// engine's own keys, the size does: of a value in the value log, Badger reports a little more than
// the real size.
func inValueLog(it *badger.Item) bool {
	if it.Key()[0] == layout.MetaPrefix {
		return it.ValueSize() >= layout.ValueThreshold
	}
	return it.UserMeta()&layout.FlagLong != 0
}

// ifLive calls f with the item of a key, if that still has this version.
func (c *content) ifLive(key []byte, version uint64, f func(*badger.Item) error) (err error) {
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	it, err := c.find(txn, key)
	switch {
	case errors.Is(err, badger.ErrKeyNotFound):
		return nil
	case err != nil || it.Version() != version:
		return err
	}
	return f(it)
}

// renewLog renews the live values among all entries of a log that can be read. whole reports that
// the log holds nothing else. It reads the values itself, so that writers have to wait only while
// they are written.
func (e *Engine) renewLog(c *content, id uint64, live *liveFilter) (whole bool, err error) {
	if err := e.doOn(c, func() error { c.watchWrites(); return nil }); err != nil {
		return false, err
	}
	defer func() { _ = e.doOn(c, func() error { c.touched = nil; return nil }) }()
	r := renewal{e: e, c: c, live: live, seq: c.readSeq.Load()}
	err = mapped.Read(vlog.Path(c.dir, id), func(log []byte) (err error) {
		var complete bool
		if whole, complete, err = vlog.Walk(log, r.visit); err == nil && !complete {
			err = diskerr.Damaged("%s cannot be read to its end", vlog.Path(c.dir, id))
		}
		return err
	})
	if err != nil {
		return false, err
	}
	return whole, r.write()
}

// renewal gathers the live values of a log, and hands them to the writer.
type renewal struct {
	e      *Engine
	c      *content
	live   *liveFilter
	seq    uint64 // no live value of the log has a higher version
	found  []*badger.Entry
	size   int64 // of those
	seen   int
	others yield.Turn
}

func (r *renewal) visit(en vlog.Entry) error {
	if isClosed(r.e.quit) {
		return errQuit
	}
	key, version, err := en.Key(r.c.dataKey)
	if err != nil {
		return err
	}
	if version >= vlog.MaxVersion {
		return diskerr.Damaged("a value log in %s has a wrong header", r.c.dir)
	}
	if !r.live.mayBeLive(key, version) {
		return nil
	}
	r.seen++
	if r.seen%politeKeys == 0 {
		r.others.Give()
	}
	err = r.c.ifLive(key, version, func(it *badger.Item) error {
		entry, err := r.c.longEntry(it)
		// A build may have left an older value with the same key and version, and of another size.
		r.found, r.size = append(r.found, entry), r.size+int64(max(en.Size, len(entry.Value)))
		return err
	})
	if err != nil || r.size < renewRun {
		return err
	}
	return r.write()
}

func (r *renewal) write() error {
	// If the disk stalls, the writer may still be at these when this returns.
	found, size := r.found, r.size
	r.found, r.size = nil, 0
	if len(found) == 0 {
		return nil
	}
	return r.e.doOn(r.c, func() error {
		// Renewing takes space before it frees any, and others may have taken it meanwhile.
		if err := r.e.space.Need(r.e.o.MinFree*3/4 + size); err != nil {
			return err
		}
		return r.c.renewSome(found, r.seq)
	})
}

// longEntry returns what renews an item. The value of one of the engine's own keys is left out.
func (c *content) longEntry(it *badger.Item) (*badger.Entry, error) {
	entry := &badger.Entry{Key: it.KeyCopy(nil), UserMeta: it.UserMeta()}
	if entry.Key[0] == layout.MetaPrefix {
		return entry, nil
	}
	if entry.Key[0] == layout.IndexPrefix {
		var err error
		entry.Value, err = it.ValueCopy(nil)
		return entry, err
	}
	err := c.decode(it, func(_ layout.Decoded, stored []byte) { entry.Value = bytes.Clone(stored) })
	return entry, err
}

// renewSome writes some entries again, except for those that were replaced since they were read.
// The writer calls it.
func (c *content) renewSome(found []*badger.Entry, seq uint64) (err error) {
	defer c.guard(faults(), &err)
	b := c.begin()
	defer b.discard()
	for _, entry := range found {
		if entry.Value == nil || c.mayHaveChanged(entry.Key) {
			err = b.renewNow(entry.Key, seq)
		} else {
			err = b.enter(entry)
		}
		if err != nil {
			return err
		}
	}
	if b.count == 1 && c.seq == c.readSeq.Load() {
		return nil
	}
	return b.commitBase(c.base.LSN)
}

// renewNow looks a key up and writes its value again, unless it has a version above seq.
func (b *batch) renewNow(key []byte, seq uint64) error {
	it, err := b.c.find(b.txn, key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	if it.Version() > seq || !inValueLog(it) {
		return nil
	}
	if key[0] == layout.MetaPrefix {
		value, err := b.c.ownValue(b.txn, it)
		if err != nil {
			return err
		}
		return b.set(key, value)
	}
	entry, err := b.c.longEntry(it)
	if err != nil {
		return err
	}
	return b.enter(entry)
}
