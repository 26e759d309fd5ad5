package badger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/stats"
)

// loadWorkers is how many goroutines count the entries when a database is opened.
const loadWorkers = 4

// load reads what the database knows about itself, and counts its entries.
func (c *content) load() error {
	base, err := c.loadFacts(latest, false)
	if err != nil {
		return err
	}
	if base.Seq != c.seq {
		if installing, err := c.installing(); err != nil || !installing {
			return diskerr.Damaged("transactions up to %d, the base knows none above %d",
				c.seq, base.Seq)
		}
	}
	return c.count()
}

// loadFacts reads everything except the entries, up to a sequence number. gaps is for loadRing.
func (c *content) loadFacts(upTo uint64, gaps bool) (base layout.RingEntry, err error) {
	defer c.guard(faults(), &err)
	c.seq = min(upTo, c.db.MaxVersion())
	c.readSeq.Store(c.seq)
	txn := c.read(c.seq)
	defer txn.Discard()
	if err := c.loadID(txn); err != nil {
		return base, err
	}
	if err := c.loadLeftovers(txn); err != nil {
		return base, err
	}
	if base, err = c.loadRing(txn, gaps); err != nil {
		return base, err
	}
	c.readSeq.Store(base.Seq)
	if err := c.getOwn(txn, layout.HistoryKey, func(v []byte) error {
		h, rest, err := cluster.DecodeHistory(v)
		if err == nil && len(rest) > 0 {
			err = fmt.Errorf("%d bytes too many", len(rest))
		}
		c.base = storage.Base{History: h, LSN: base.LSN}
		return err
	}); err != nil {
		return base, diskerr.Damaged("history: %w", err)
	}
	if err := c.getOwn(txn, layout.HorizonsKey, c.stats.DecodeHorizons); err != nil {
		return base, err
	}
	if err := c.getOwn(txn, layout.WatermarksKey, func(v []byte) (err error) {
		c.watermarks, err = layout.DecodeWatermarks(v)
		return err
	}); err != nil {
		return base, err
	}
	// Everything that was committed up to now has this sequence number or a lower one.
	c.watermarks = layout.AddWatermark(c.watermarks, layout.Watermark{LSN: base.LSN, Seq: base.Seq})
	c.shown = c.watermarks
	return base, nil
}

// getOwn reads one of the engine's own keys.
func (s *store) getOwn(txn *badger.Txn, key []byte, f func([]byte) error) error {
	it, err := s.lookup(txn, key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return diskerr.Damaged("%q is missing", key[1:])
	}
	if err != nil {
		return fmt.Errorf("read %q: %w", key[1:], err)
	}
	v, err := s.ownValue(txn, it)
	if err != nil {
		return fmt.Errorf("read %q: %w", key[1:], err)
	}
	return f(v)
}

func (c *content) loadID(txn *badger.Txn) error {
	return c.getOwn(txn, layout.ContentKey, func(v []byte) error {
		if len(v) != 9 || v[0] < layout.MetaFormat || v[0] > txnFormat {
			return diskerr.Damaged("content of format %x, this release knows up to %d",
				v[:min(len(v), 1)], txnFormat)
		}
		c.id, c.formatNumber = binary.LittleEndian.Uint64(v[1:]), v[0]
		return nil
	})
}

// loadRing reads the stats in the ring, and returns the entry of the last run. With gaps, runs may
// be missing.
func (c *content) loadRing(txn *badger.Txn, gaps bool) (last layout.RingEntry, err error) {
	var all [layout.RingSize]layout.RingEntry
	for i := range uint64(layout.RingSize) {
		it, err := c.lookup(txn, layout.RingKey(i))
		if errors.Is(err, badger.ErrKeyNotFound) {
			continue // the database is new
		}
		if err != nil {
			return last, fmt.Errorf("read run %d: %w", i, err)
		}
		v, err := c.ownValue(txn, it)
		if err == nil {
			all[i], err = layout.DecodeRing(v)
		}
		if err != nil {
			return last, err
		}
		if r := all[i]; r.Run == 0 || r.Run%layout.RingSize != i {
			return last, diskerr.Damaged("run %d in place %d", r.Run, i)
		} else if r.Run > last.Run {
			last = r
		}
	}
	if last.Run == 0 {
		return last, diskerr.Damaged("no run was ever committed")
	}
	first := max(1, last.Run-min(last.Run, layout.RingSize-1))
	for n := first; n <= last.Run; n++ {
		r := all[n%layout.RingSize]
		if r.Run != n && gaps {
			continue
		}
		if r.Run != n {
			return last, diskerr.Damaged("run %d is missing", n)
		}
		for _, s := range r.Shards {
			sh := &c.stats.Shards[s.Shard]
			sh.Changed = s.Changed
			sh.Entries = s.Entries
			sh.Tombstones = s.Tombstones
		}
	}
	c.run = last.Run
	return last, nil
}

// count fills in the stats that the ring does not have. Unless they were saved, it makes a pass
// over all keys, and verifies the others.
func (c *content) count() (err error) {
	var f *stats.Store
	if !c.doubted && !c.mayRecount() {
		f = c.savedCounts()
	}
	c.uncounted = f != nil
	if f == nil {
		if f, err = c.recount(c.readSeq.Load()); errors.Is(err, errMended) {
			f, err = c.recount(c.readSeq.Load())
		}
		if err == nil {
			err = c.takeCounted(f)
		}
	}
	if err == nil {
		c.stats = *f
	}
	return err
}

// takeStored compares counted stats with those of the ring, and adds what cannot be counted.
func (c *content) takeStored(f *stats.Store) error {
	for i := range f.Shards {
		got, want := &f.Shards[i].Stored, c.stats.Shards[i].Stored
		if err := sameCounts(i, *got, want); err != nil {
			return err
		}
		*got = want
	}
	return nil
}

func sameCounts(shard int, got, want stats.Stored) error {
	if got.Entries != want.Entries || got.Tombstones != want.Tombstones {
		return diskerr.Damaged("shard %d has %d entries and %d tombstones, it should have %d "+
			"and %d", shard, got.Entries, got.Tombstones, want.Entries, want.Tombstones)
	}
	return nil
}

// recount counts everything that a reader at seq sees.
func (c *content) recount(seq uint64) (*stats.Store, error) {
	f := new(stats.Store)
	shards := make(chan cluster.Shard, cluster.NumShards)
	for s := range cluster.NumShards {
		shards <- cluster.Shard(s)
	}
	close(shards)
	var errs [loadWorkers]error
	var wg sync.WaitGroup
	for i := range errs {
		wg.Go(func() {
			for s := range shards {
				if errs[i] = c.recountShard(s, seq, f); errs[i] != nil {
					return
				}
			}
		})
	}
	wg.Wait()
	return f, errors.Join(errs[:]...)
}

func (c *content) recountShard(s cluster.Shard, seq uint64, f *stats.Store) error {
	sh := &f.Shards[s]
	return c.eachState(s, seq, func(key []byte, st layout.State) {
		sh.Live += int64(st.Size)
		hidden := layout.IsHidden(key)
		if hidden {
			sh.Hidden.Note(key, st, +1)
		}
		if st.Kind == layout.KindTombstone {
			sh.Tombstones++
			sh.TombstoneBytes += int64(st.Size)
			sh.TombstoneIndex.Add(stats.Item{Order: uint64(st.LSN), Key: string(key)})
			return
		}
		sh.Entries++
		sh.Evictable.Note(key, st, +1)
		if hidden {
			return
		}
		f.Counts[layout.SlotOf(key)]++
		if st.ExpiresAt != 0 {
			sh.DueIndex.Add(stats.DueItem(key, st))
		}
	})
}

// eachState calls f with each entry and tombstone of a shard that a reader at seq sees. The key is
// valid only during the call.
func (c *content) eachState(
	s cluster.Shard, seq uint64, f func(key []byte, st layout.State),
) error {
	return c.eachUntil(s, nil, seq, func(key []byte, st layout.State) bool {
		f(key, st)
		return true
	})
}

// eachUntil is eachState, but begins at a key (nil: the first one) and ends when f returns false.
func (c *content) eachUntil(
	s cluster.Shard, from []byte, seq uint64, f func(key []byte, st layout.State) bool,
) error {
	return c.eachWith(layout.ShardPrefix(s), s, from, seq, f)
}

// eachWith is eachUntil for the keys with a prefix.
func (c *content) eachWith(
	prefix []byte, s cluster.Shard, from []byte, seq uint64, f func([]byte, layout.State) bool,
) (err error) {
	defer c.guard(faults(), &err)
	txn := c.read(seq)
	defer txn.Discard()
	if from == nil {
		from = layout.ShardFirst(s)
	}
	scan, err := c.beginScan(from, false)
	if err != nil {
		return err
	}
	it := txn.NewIterator(c.within(txn, s, prefix))
	defer it.Close()
	for it.Seek(from); it.Valid(); it.Next() {
		key := it.Item().Key()
		if !layout.InShard(key, s) {
			break
		}
		st, err := c.stateOf(it.Item(), false)
		if err != nil {
			return fmt.Errorf("read shard %d: %w", s, err)
		}
		if !f(key, st) {
			return scan.verify(from, key)
		}
	}
	end := shardKeys(s).To
	if len(prefix) >= layout.SlotSize {
		end = layout.PrefixEnd(prefix)
	}
	return scan.verify(from, end)
}
