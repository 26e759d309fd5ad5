package badger

import (
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stagefile"
	"github.com/hessonite/kv/internal/storage/badger/stats"
)

// Damage can take values out of a value log (holes), or transactions out of the middle (a gap). A
// loss of power did the same to releases without a journal. The store is then no prefix of any
// history. The engine keeps what can be read, with a history without terms. A standalone node
// continues with that in a new group. A node of a cluster has no base then, and syncs anew.
//
// In the middle of an install it is different. The base was flushed before the install was decided
// (installOver). So only copied data can lack values, and it is copied again.

// A copy of a directory that was made while the node ran (mixed) may lack anything, even without a
// trace. For example, it may have a log as it was before a record was written there, and lack the
// table to which the record went, because another table had replaced that one by then. So such a
// copy leaves its history, whether anything is found or not. Only whole.go looks for a proof.

// salvage drops the entries whose values cannot be read. It does not trust the stats in the
// database.
func (c *content) salvage(l *loss) error {
	if l.installing && len(l.holes) == 0 {
		return nil
	}
	b := c.begin()
	defer func() { b.discard() }()
	if err := b.dropHoles(l.holes); err != nil || l.installing {
		return err
	}
	f, err := c.recount(c.seq)
	if err != nil {
		return err
	}
	lsn := l.base.LSN
	for i := range f.Shards {
		sh := &f.Shards[i]
		sh.Changed = lsn
		sh.Horizon = lsn
		sh.Generation = c.stats.Shards[i].Generation + 1
	}
	c.stats = *f
	b.d = stats.NewDelta()
	for i := range f.Shards { // write all stats, as if all shards had changed
		sd := b.d.Shard(cluster.Shard(i))
		sd.Changed = &lsn
		sd.Horizon = &lsn
		sd.Generation = &f.Shards[i].Generation
	}
	// The history keeps its group, so that the group's operator can promote what is left by force.
	b.history, b.horizons = &cluster.History{Group: c.base.History.Group}, true
	for range layout.RingSize { // so that no gap is left in the ring
		if err := b.commitBase(lsn); err != nil {
			return err
		}
		b.discard()
		*b = *c.begin()
	}
	return nil
}

// hasGap reports whether transactions are missing between others that came from the logs of
// memtables. above is the highest version in the tables.
//
// Each transaction has written at least one of the engine's own keys, except for some of earlier
// releases. So all keys are looked at only if there seems to be a gap.
func (c *content) hasGap(above uint64) (gap bool, err error) {
	defer c.guard(faults(), &err)
	above = max(above, stagefile.BuiltSeq) // a store that was built begins after that
	txn := c.read(c.seq)
	defer txn.Discard()
	return c.gapAmong([]byte{layout.MetaPrefix}, txn, above) && c.gapAmong(nil, txn, above), nil
}

// gapAmong reports whether the keys with a prefix have no version for some transaction.
func (c *content) gapAmong(prefix []byte, txn *badger.Txn, above uint64) bool {
	it := txn.NewIterator(badger.IteratorOptions{AllVersions: true, Prefix: prefix})
	defer it.Close()
	seen, highest := map[uint64]bool{}, above
	for it.Rewind(); it.Valid(); it.Next() {
		if v := it.Item().Version(); v > above {
			seen[v] = true
			highest = max(highest, v)
		}
	}
	return uint64(len(seen)) < highest-above
}

// leaveHistory takes the terms out of the history of a copy, so that the base is a prefix of none.
// The store of a standalone node serves at once, so it also leaves its group.
func (e *Engine) leaveHistory(c *content) error {
	group := c.base.History.Group
	if !e.o.Member && e.dir.Meta.Cluster == "" && !group.IsZero() {
		group = groupOfCopy(group)
	} else if len(c.base.History.Reigns) == 0 {
		return nil
	}
	b := c.begin()
	defer func() { b.discard() }()
	b.history = &cluster.History{Group: group}
	return b.commitBase(c.base.LSN)
}

// dropHoles deletes keys without moving the base. If the process dies before the base moves, the
// next Open finds no holes. But it finds a base that is behind the last transaction, and salvages
// again.
func (b *batch) dropHoles(holes [][]byte) error {
	for _, key := range holes {
		if err := b.erase(key); err != nil {
			return fmt.Errorf("drop an entry without its value: %w", err)
		}
	}
	if err := b.flush(); err != nil {
		return err
	}
	return b.c.hooks.at("salvage: dropped")
}

// installing reports whether an install was decided and is not finished.
func (c *content) installing() (bool, error) {
	txn := c.read(c.seq)
	defer txn.Discard()
	_, err := c.lookup(txn, layout.InstallKey)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return false, nil
	}
	return err == nil, err
}

// holes returns the keys whose long values cannot be read.
func (c *content) holes() (keys [][]byte, err error) {
	defer c.guard(faults(), &err)
	txn := c.read(c.seq)
	defer txn.Discard()
	it := txn.NewIterator(badger.IteratorOptions{})
	defer it.Close()
	for it.Seek(layout.DataStart); it.Valid(); it.Next() {
		if c.isHole(txn, it.Item()) {
			keys = append(keys, it.Item().KeyCopy(nil))
		}
	}
	return keys, nil
}

// isHole reports whether an item has a long value that cannot be read. The value log of a leftover
// may have been removed.
func (c *content) isHole(txn *badger.Txn, item *badger.Item) bool {
	if item.Key()[0] == layout.MetaPrefix || item.UserMeta()&layout.FlagLong == 0 ||
		c.leftOver(txn, item) {
		return false
	}
	return c.verify(item) != nil
}
