package badger

import (
	"bytes"
	"errors"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/indexmerge"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
)

// Covers come and go beside the log. The writer gives one to a partition that has grown, and
// removes the entries under it. The sweeper finds the partitions that are empty, and the writer
// removes their covers. The index is sound after each transaction, so a crash may undo any of this.

const (
	// One step passes about tidyStep keys of the index, and up to lookKeys of one partition. A seek
	// counts as seekKeys.
	tidyStep, lookKeys, seekKeys = 4096, 1024, 32
	// After a step the writer rests tidyRest times as long as that took, and at least minTidyRest.
	tidyRest    = 2
	minTidyRest = 2 * time.Millisecond
	// The sweeper looks for empty partitions once in emptyEvery turns.
	emptyEvery = 5
)

// tidyIndex does one step, and returns how long to rest. The writer calls it. Commits go on
// meanwhile, because it changes nothing that they depend on.
func (e *Engine) tidyIndex() (rest time.Duration) {
	began := time.Now()
	err := e.job(func(c *content) error {
		if !c.index.ready() { // complete wakes the writer again
			return nil
		}
		defer c.index.parts.Wake()
		if err := e.space.Need(e.o.MinFree / 4 * 9); err != nil { // as for a build
			return err
		}
		err := c.tidySome()
		if err != nil {
			c.index.parts.Forget(c.seq)
		}
		e.offer(c)
		return err
	})
	if err != nil {
		e.log.Debug("cannot tidy the key index yet", "dir", e.o.Dir, "error", err)
		return indexRetry
	}
	return max(minTidyRest, tidyRest*time.Since(began))
}

// tidySome commits one transaction, or nothing. A part of a step must not stay behind after an
// error: the next run would show its covers to readers, without telling the gaps of them.
func (c *content) tidySome() (err error) {
	defer c.guard(faults(), &err)
	if err := c.hooks.at("index: tidy"); err != nil {
		return err
	}
	txn := c.read(c.seq)
	defer txn.Discard()
	b := c.begin()
	defer func() { b.discard() }()
	for passed := 0; passed < tidyStep && b.fitsAnyEntry(); {
		part, from := c.index.parts.TakeBusy()
		if part == nil {
			break
		}
		n, err := b.cover(txn, part, from)
		if err != nil {
			return err
		}
		passed += n + seekKeys
	}
	// This comes second, because txn does not show it.
	for n := 0; n < tidyStep && b.fitsAnyEntry(); n++ {
		part := c.index.parts.TakeEmpty()
		if part == nil {
			break
		}
		if err := b.erase(layout.CoverKey(part)); err != nil {
			return err
		}
	}
	if b.count == 1 {
		return nil
	}
	err = b.commitBase(c.base.LSN)
	c.letGo()
	return err
}

// fitsAnyEntry reports whether the transaction has space for the longest key of the index.
func (b *batch) fitsAnyEntry() bool {
	return b.fits(1, b.c.cost(layout.IndexEnd, nil)+record.MaxKey, 0)
}

// cover gives a partition a cover if it deserves one, and removes some of the entries under it. It
// goes on at from, unless that is nil. It returns how many keys of the index it has passed.
func (b *batch) cover(txn *badger.Txn, part, from []byte) (passed int, err error) {
	c, cover := b.c, layout.CoverKey(part)
	has := from != nil
	if !has {
		from = cover
	}
	entries, next, passed, err := c.entriesUnder(txn, part, from)
	if err != nil {
		return 0, err
	}
	if len(entries) > 0 && bytes.Equal(entries[0], cover) {
		has, entries = true, entries[1:]
	}
	if !has {
		if passed < layout.CoverKeys {
			return passed, nil
		}
		if err := b.setIndexed(cover, true); err != nil {
			return 0, err
		}
		b.d.NoteBorn(layout.Key(nil, cluster.KeySlot(part), cover[1:])) // it may lie in a gap
	}
	for i, key := range entries {
		if !b.fitsAnyEntry() {
			entries, next = entries[:i], key
			break
		}
		if err := b.erase(key); err != nil {
			return 0, err
		}
	}
	c.index.parts.Covered(part, len(entries), next, c.seq+1)
	return passed, nil
}

// entriesUnder returns some live keys of the index within a partition, and where further ones may
// follow, or nil. passed includes deleted keys and old versions: they also tell of a busy
// partition.
func (c *content) entriesUnder(
	txn *badger.Txn, part, from []byte,
) (entries [][]byte, next []byte, passed int, err error) {
	scan, err := c.beginScan(from, false)
	if err != nil {
		return nil, nil, 0, err
	}
	end := layout.PrefixEnd(layout.IndexKey(part))
	w := indexmerge.NewWalk(txn, from, end, false)
	defer w.Close()
	for w.Next() {
		if w.Disordered {
			return nil, nil, 0, errors.Join(scan.verify(from, end), errMended)
		}
		if passed >= lookKeys {
			next = bytes.Clone(w.Key)
			end = next
			break
		}
		passed += w.Versions
		if w.Live {
			entries = append(entries, bytes.Clone(w.Key))
		}
	}
	return entries, next, passed, scan.verify(from, end)
}

// findEmptyPartitions tells the writer which covers it may remove. It reads beside the writer,
// because a partition may have any number of tombstones. The sweeper calls it.
func (e *Engine) findEmptyPartitions(c *content) {
	if !c.index.ready() {
		return
	}
	for _, part := range c.index.parts.TakeShrunk(c.readSeq.Load()) {
		if e.closed.Load() {
			return
		}
		seq, empty, r := c.readSeq.Load(), true, partitionRange(part)
		err := c.visit(cluster.KeySlot(part), &r, false, func(*badger.Item) (bool, error) {
			empty = false
			return false, nil
		})
		if err == nil && empty { // a cover that stays does no harm, and the scrub finds it again
			c.index.parts.FoundEmpty(part, seq)
		}
	}
}

// partitionRange returns the keys that the cover of a partition stands for.
func partitionRange(part []byte) storage.Range {
	return storage.PrefixRange(part).After(part, false)
}

// isCovered reports whether a partition has a cover.
func (c *content) isCovered(txn *badger.Txn, part []byte) (bool, error) {
	_, err := c.find(txn, layout.CoverKey(part))
	if errors.Is(err, badger.ErrKeyNotFound) {
		return false, nil
	}
	return err == nil, err
}
