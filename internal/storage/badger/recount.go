package badger

import (
	"fmt"
	"path/filepath"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/stats"
)

// If Open counts other keys than the ring says, keys may be lost, so it refuses the store. But a
// write that has missed its key in a damaged table has counted it twice, and then every entry is
// intact once the table is corrected. So a store that is alone accepts what it counts if it has
// guard.RecountFile. A correction or a repair leaves that file, and an operator may create it.

func (c *content) recountPath() string { return filepath.Join(c.dir, guard.RecountFile) }

func (c *content) mayRecount() bool { return c.alone.Load() && exists(c.recountPath()) }

// takeCounted is takeStored for the result of a pass over all keys.
func (c *content) takeCounted(f *stats.Store) error {
	err := c.takeStored(f)
	switch {
	case err == nil || !c.alone.Load():
		return err
	case !c.mayRecount():
		return fmt.Errorf("%w; or create the empty file %s to go on with the entries that are there",
			err, c.recountPath())
	}
	for i := range f.Shards {
		stored := &c.stats.Shards[i].Stored
		if sameCounts(i, f.Shards[i].Stored, *stored) != nil {
			c.recounted = append(c.recounted, cluster.Shard(i))
		}
		stored.Entries, stored.Tombstones = f.Shards[i].Entries, f.Shards[i].Tombstones
	}
	c.findings.setFile(fmt.Errorf("the keys were counted anew: %w", err))
	return c.takeStored(f)
}

// storeCounts replaces the counts in the ring, if takeCounted may have corrected them. Its commit
// also notes whether the key index can be trusted.
//
// The log does not tell of keys that are lost. So a replica or a backup must not continue from an
// earlier state: each shard whose counts were wrong gets a new horizon, and the journal begins anew.
func (c *content) storeCounts() error {
	if !c.mayRecount() {
		return nil
	}
	b := c.begin()
	defer b.discard()
	for s := range cluster.NumShards {
		b.d.Shard(cluster.Shard(s))
	}
	lsn := c.base.LSN
	for _, s := range c.recounted {
		shard := b.d.Shard(s)
		shard.Changed, shard.Horizon = &lsn, &lsn
		shard.Generation = new(c.stats.Shards[s].Generation + 1)
		b.horizons = true
		c.tail.Store(nil)
	}
	return b.commitBase(lsn)
}

// endRecount removes guard.RecountFile, once right counts are safe. If that fails, the next Open
// counts again.
func (c *content) endRecount() {
	if c.mayRecount() {
		_ = c.fs.Remove(c.recountPath())
	}
}
