package badger

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/queue"
)

// undo gives each key that has a version above the safe position what it had there.
//
// It deletes the keys instead that the next step writes again in any case. To copy their old values
// could take any amount of space: a deletion is short, and its value may be long.
func (c *content) undo(ctx context.Context, l *loss) (err error) {
	defer c.guard(faults(), &err)
	safe := c.read(c.seq)
	defer safe.Discard()
	c.seq = c.db.MaxVersion()
	c.since = c.seq
	if c.seq == safe.ReadTs() {
		return nil
	}
	goes, err := c.doomed(l)
	if err != nil {
		return err
	}
	now := c.read(c.seq)
	defer now.Discard()
	scan, err := c.beginScan(layout.DataStart, false)
	if err != nil {
		return err
	}
	scan.tables.Since = safe.ReadTs()
	it := now.NewIterator(badger.IteratorOptions{AllVersions: true, SinceTs: safe.ReadTs()})
	defer it.Close()
	b := c.begin()
	defer func() { b.discard() }()
	b.journaled = true
	countsAnew := l.installing || len(l.holes) > 0 // the next step does
	var key []byte
	checked := uint64(0)
	for it.Rewind(); it.Valid(); it.Next() {
		if bytes.Equal(it.Item().Key(), key) {
			continue // an older version
		}
		if checked != c.seq { // Badger would end the process on a disk that is full
			if err := cmp.Or(ctx.Err(), c.monitor.Space()); err != nil {
				return err
			}
			checked = c.seq
		}
		key = it.Item().KeyCopy(nil)
		switch isData := key[0] != layout.MetaPrefix && key[0] != layout.IndexPrefix; {
		case isData && countsAnew && goes(key):
			err = b.erase(key)
		default:
			err = b.restore(safe, key, isData && goes(key))
		}
		if err != nil {
			return fmt.Errorf("undo what follows the safe position: %w", err)
		}
	}
	if err := scan.verifyAll(); err != nil {
		return err
	}
	if countsAnew {
		return b.flush()
	}
	return b.commitBase(c.base.LSN)
}

// doomed returns a function that reports whether the safe value of a key of data is about to go:
// the journal replaces it or empties its shard, it cannot be read, or an install has touched it.
func (c *content) doomed(l *loss) (func(key []byte) bool, error) {
	keys := map[string]bool{}
	for _, key := range l.holes {
		keys[string(key)] = true
	}
	var emptied [cluster.NumShards]bool
	lsn := c.at.LSN
	for run, err := range c.journal.Load().Behind(c.at) {
		var entries []*queue.Entry
		if err == nil && run.Last > lsn {
			lsn = run.Last
			entries, err = queue.Decode(nil, run.Entries)
		}
		if err != nil {
			return nil, fmt.Errorf("read the journal: %w", err)
		}
		for _, entry := range entries {
			for i := range entry.Changes {
				ch := &entry.Changes[i]
				keys[string(ch.Key)] = true
				if ch.Empties {
					emptied[layout.SlotOf(ch.Key).Shard()] = true
				}
			}
		}
	}
	return func(key []byte) bool {
		return l.installing || keys[string(key)] || emptied[layout.SlotOf(key).Shard()]
	}, nil
}

// restore gives a key what an earlier read has found there. The stats are those of that read. If
// doomed is set, it removes that entry instead.
func (b *batch) restore(earlier *badger.Txn, key []byte, doomed bool) error {
	it, err := b.c.lookup(earlier, key)
	switch {
	case errors.Is(err, badger.ErrKeyNotFound):
		return b.erase(key)
	case err != nil:
		return err
	case b.c.leftOver(earlier, it): // with a new version it would count again
		return b.removeLeftover(key, it)
	case doomed:
		st, err := b.c.stateOf(it, false)
		if err != nil {
			return err
		}
		return b.remove(key, st)
	}
	entry, err := b.c.itemAgain(earlier, it)
	if b.c.tolerates(err) && b.c.sums.noted.Load() {
		return b.enter(b.c.damagedEntry(it))
	}
	if err != nil {
		return err
	}
	return b.enter(entry)
}

// itemAgain returns what writes an item again, which a transaction has read.
func (c *content) itemAgain(txn *badger.Txn, it *badger.Item) (*badger.Entry, error) {
	entry, err := c.longEntry(it)
	switch {
	case err != nil:
	case entry.Key[0] == layout.MetaPrefix:
		entry.Value, err = c.ownValue(txn, it)
	case entry.Key[0] != layout.IndexPrefix && len(entry.Value) >= layout.ValueThreshold:
		entry.UserMeta |= layout.FlagLong // earlier releases kept longer values in their tables
	}
	return entry, err
}
