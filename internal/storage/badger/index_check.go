package badger

import (
	"bytes"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// indexCount compares the key index with the data, at one moment.
type indexCount struct {
	e     *Engine
	data  slotReader
	live  [cluster.NumSlots]int32
	lacks [cluster.NumShards]int64 // keys that need an entry of their own, less those entries
	// covered marks the slots with a cover. Only a pass over such a slot can tell how many of its
	// keys need an entry.
	covered [cluster.NumSlots]bool
}

// checkIndex reports whether each shard has as many entries in the index as it has keys without a
// cover. Badger takes keys that it has lost for absent ones, so only a count can tell. On its way
// it finds the partitions that the writer should tidy, such as those of an earlier release.
func (e *Engine) checkIndex(c *content) (sound bool, err error) {
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	n := &indexCount{e: e}
	c.mu.RLock()
	for s := range n.lacks {
		n.lacks[s] = c.stats.Shards[s].Visible()
	}
	n.live = c.stats.Counts
	n.data = slotReader{c: c, txn: c.read(c.readSeq.Load())}
	c.mu.RUnlock()
	defer n.data.close()
	err = n.entries()
	for slot := cluster.Slot(0); slot < cluster.NumSlots && err == nil; slot++ {
		if n.covered[slot] {
			err = n.slot(slot)
		}
	}
	if err != nil {
		return false, err
	}
	for s, lacks := range n.lacks {
		if lacks > 0 || lacks < 0 && c.emptied[s].Load() == nil {
			e.log.Warn("the key index does not match the data, and is built anew", "dir", e.o.Dir,
				"shard", s, "missing", lacks, "remedy", "check the disk")
			return false, nil
		}
	}
	return true, nil
}

// entries counts the entries that lie under no cover.
func (n *indexCount) entries() error {
	prefix := []byte{layout.IndexPrefix}
	scan, err := n.data.c.beginScan(prefix, false)
	if err != nil {
		return err
	}
	it := n.data.txn.NewIterator(badger.IteratorOptions{Prefix: prefix})
	defer it.Close()
	var part []byte
	entries, covered := 0, false // of part
	for it.Rewind(); it.Valid(); it.Next() {
		if n.e.closed.Load() {
			return errQuit
		}
		key := it.Item().Key()[1:]
		slot := cluster.KeySlot(key)
		if now := layout.PartitionOf(key); !bytes.Equal(now, part) {
			part = append(part[:0], now...)
			entries, covered = 0, layout.IsCover(key)
			if covered {
				n.covered[slot] = true
				if err := n.suspectIfEmpty(slot, key); err != nil {
					return err
				}
				continue
			}
		}
		entries++
		if len(part) > 0 && (covered && entries == 1 || entries == layout.CoverKeys) {
			n.data.c.index.parts.Examine(part)
		}
		if !covered {
			n.lacks[slot.Shard()]--
		}
	}
	return scan.verify(prefix, layout.IndexEnd)
}

func (n *indexCount) suspectIfEmpty(slot cluster.Slot, cover []byte) error {
	part, lives := layout.PartitionOf(cover), false
	err := n.data.read(slot, cover, func(key []byte) bool {
		lives = bytes.HasPrefix(key, part)
		return false
	})
	if err == nil && !lives {
		n.data.c.index.parts.Suspect(part)
	}
	return err
}

// slot takes the keys of a slot that lie under a cover out of the count. It reads only the others.
func (n *indexCount) slot(slot cluster.Slot) error {
	n.lacks[slot.Shard()] -= int64(n.live[slot])
	var open []byte // the last partition that has no cover
	for from := []byte{}; from != nil; {
		var failed error
		start := from
		from = nil
		err := n.data.read(slot, start, func(key []byte) bool {
			if part := layout.PartitionOf(key); part != nil && !bytes.Equal(part, open) {
				var covered bool
				covered, failed = n.data.c.isCovered(n.data.txn, part)
				if covered || failed != nil {
					from = layout.PrefixEnd(part)
					return false
				}
				open = append(open[:0], part...)
			}
			n.lacks[slot.Shard()]++
			return !n.e.closed.Load()
		})
		switch {
		case err != nil:
			return err
		case failed != nil:
			return failed
		case n.e.closed.Load():
			return errQuit
		}
	}
	return nil
}
