package memory

import (
	"bytes"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// Install implements storage.Staging. It replaces the base's shards by the full ones, and puts on
// top of the others what was staged for them. It checks everything before it changes anything, and
// holds the locks of all shards. So readers see either the old base or the new one.
func (s *staging) Install(lsn cluster.LSN) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.usable(); err != nil {
		return err
	}
	if err := s.at.Complete(); err != nil {
		return err
	}
	s.at.Spread()
	e := s.e
	e.lockAll()
	defer e.unlockAll()
	began := time.Now()
	for i := range s.shards {
		if err := s.shards[i].fits(lsn, &e.shards[i]); err != nil {
			return err
		}
	}
	e.baseMu.Lock()
	defer e.baseMu.Unlock()
	for i := range s.shards {
		s.shards[i].install(&e.shards[i])
		e.shards[i].generation = e.generation.Add(1)
	}
	e.history = s.at.History
	e.lsn.Store(uint64(lsn))
	s.over = true
	e.installNS.Store(max(1, time.Since(began).Nanoseconds()))
	return nil
}

// fits checks that the staged shard is exactly at lsn. If it goes on top of the base's shard, fits
// also checks that this has not changed since, and that there are enough numbers for the new
// blocks.
func (sh *stagedShard) fits(lsn cluster.LSN, base *shard) error {
	if sh.LSN != lsn {
		return fmt.Errorf("%w: shard %d is at %d, not at %d",
			storage.ErrIncomplete, sh.Number, sh.LSN, lsn)
	}
	if sh.Full {
		return nil
	}
	changed := cluster.LSN(base.changed.Load())
	if !sh.StandsOn(changed, base.generation) {
		return fmt.Errorf("%w: shard %d of the base has changed since (at %d; staged on %d)",
			storage.ErrIncomplete, sh.Number, changed, sh.Base)
	}
	blocks := len(base.blocks)
	for i := range sh.chunks {
		blocks += len(sh.chunks[i].data)/maxOffset + 2
	}
	if blocks > maxNumber {
		return fmt.Errorf("%w: shard %d would have too many blocks", storage.ErrFull, sh.Number)
	}
	return nil
}

// install replaces the base's shard by the staged one, or puts the staged records on top of it. The
// caller holds the lock of the base's shard.
func (sh *stagedShard) install(base *shard) {
	e := sh.s.e
	high, horizon := sh.High, cluster.LSN(base.horizon.Load())
	if sh.Full {
		held := sh.table.held
		sh.table.discard()
		e.staged.Add(-held)
		base.replace(*sh.table)
		base.gauge = &e.held
		base.grow(held)
		sh.table = nil
		horizon = sh.Horizon
	} else {
		high = max(high, sh.Kept(cluster.LSN(base.changed.Load())))
		horizon = max(sh.Kept(horizon), sh.Horizon)
		base.dropMarkerAbove(sh.Number, sh.Base)
		sh.overlay(base)
	}
	// If the shard's last change was a deletion, its tombstone may be gone, and then only the
	// horizon tells of it.
	base.changed.Store(uint64(max(high, min(horizon, sh.LSN))))
	base.horizon.Store(uint64(horizon))
	base.setDue()
}

// overlay puts the chunks on top of the base's shard. They become blocks of it.
func (sh *stagedShard) overlay(base *shard) {
	var tombstones []tombstoneRef
	if keys, ok := sh.Diverged(); ok {
		base.removeKeys(keys)
		tombstones = base.unlistTombstones()
	}
	for i := range sh.chunks {
		c := &sh.chunks[i]
		if c.log && cap(c.data)-len(c.data) > cap(c.data)/8 {
			c.data = bytes.Clone(c.data)
		}
		// Only a lack of block numbers could make this fail, and fits has checked that there are
		// enough.
		_ = base.take(c.data, c.above, &tombstones)
	}
	base.bring(tombstones)
	sh.hold(-sh.held)
	sh.chunks = nil
}
