package badger

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/indexmerge"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// mergeShard adds the keys of a shard to a round, as readers see it now.
func (c *content) mergeShard(r *indexmerge.Round, s cluster.Shard) (err error) {
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	first := cluster.Slot(s) * cluster.SlotsPerShard
	c.mu.RLock()
	seq, counts := c.readSeq.Load(), [cluster.SlotsPerShard]int32(c.stats.Counts[first:])
	c.mu.RUnlock()
	if counts == [cluster.SlotsPerShard]int32{} {
		return nil
	}
	txn := c.read(seq)
	defer txn.Discard()
	it := txn.NewIterator(c.within(txn, s, layout.ShardPrefix(s)))
	defer it.Close()
	r.ReadShard(it, s, counts[:])
	return nil
}

// compare returns the next step of a round.
func (c *content) compare(r *indexmerge.Round) (s indexmerge.Step, err error) {
	defer c.guard(faults(), &err)
	defer c.pins.End(c.pins.Begin())
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	return r.Compare(txn), nil
}
