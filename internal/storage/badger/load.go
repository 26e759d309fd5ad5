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
)

// loadWorkers is how many goroutines count the entries when a database is opened.
const loadWorkers = 4

// load reads what the database knows about itself, and counts its entries in one pass over the
// keys. The result must match the figures that the last runs wrote.
func (c *content) load() error {
	base, err := c.loadFacts(false)
	if err != nil {
		return err
	}
	if base.seq != c.seq {
		if installing, err := c.installing(); err != nil || !installing {
			return diskerr.Damaged("transactions up to %d, the base knows none above %d", c.seq, base.seq)
		}
	}
	return c.count()
}

// loadFacts reads everything except the entries. gaps is for loadRing.
func (c *content) loadFacts(gaps bool) (base ringEntry, err error) {
	defer c.guard(faults(), &err)
	c.seq = c.db.MaxVersion()
	c.readSeq.Store(c.seq)
	txn := c.read(latest)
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
	c.readSeq.Store(base.seq)
	if err := get(txn, historyKey, func(v []byte) error {
		h, rest, err := cluster.DecodeHistory(v)
		if err == nil && len(rest) > 0 {
			err = fmt.Errorf("%d bytes too many", len(rest))
		}
		c.base = storage.Base{History: h, LSN: base.lsn}
		return err
	}); err != nil {
		return base, diskerr.Damaged("history: %w", err)
	}
	if err := get(txn, horizonsKey, c.fig.decodeHorizons); err != nil {
		return base, err
	}
	if err := get(txn, marksKey, func(v []byte) (err error) {
		c.marks, err = decodeMarks(v)
		return err
	}); err != nil {
		return base, err
	}
	// Everything that was committed up to now has this sequence number or a lower one.
	c.marks = addMark(c.marks, mark{base.lsn, base.seq})
	c.shown = c.marks
	return base, nil
}

// get reads one of the engine's own keys.
func get(txn *badger.Txn, key []byte, f func([]byte) error) error {
	it, err := txn.Get(key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return diskerr.Damaged("%q is missing", key[1:])
	}
	if err != nil {
		return fmt.Errorf("read %q: %w", key[1:], err)
	}
	v, err := ownValue(txn, it)
	if err != nil {
		return fmt.Errorf("read %q: %w", key[1:], err)
	}
	return f(v)
}

func (c *content) loadID(txn *badger.Txn) error {
	return get(txn, contentKey, func(v []byte) error {
		if len(v) != 9 || v[0] != metaFormat && v[0] != signedFormat {
			return diskerr.Damaged("content of format %x, this release knows up to %d",
				v[:min(len(v), 1)], signedFormat)
		}
		c.id, c.signed = binary.LittleEndian.Uint64(v[1:]), v[0] == signedFormat
		return nil
	})
}

// loadRing reads the figures in the ring, and returns the entry of the last run. With gaps, runs may
// be missing.
func (c *content) loadRing(txn *badger.Txn, gaps bool) (last ringEntry, err error) {
	var all [ringSize]ringEntry
	for i := range uint64(ringSize) {
		it, err := txn.Get(ringKey(i))
		if errors.Is(err, badger.ErrKeyNotFound) {
			continue // the database is new
		}
		if err != nil {
			return last, fmt.Errorf("read run %d: %w", i, err)
		}
		v, err := ownValue(txn, it)
		if err == nil {
			all[i], err = decodeRing(v)
		}
		if err != nil {
			return last, err
		}
		if r := all[i]; r.run == 0 || r.run%ringSize != i {
			return last, diskerr.Damaged("run %d in place %d", r.run, i)
		} else if r.run > last.run {
			last = r
		}
	}
	if last.run == 0 {
		return last, diskerr.Damaged("no run was ever committed")
	}
	first := max(1, last.run-min(last.run, ringSize-1))
	for n := first; n <= last.run; n++ {
		r := all[n%ringSize]
		if r.run != n && gaps {
			continue
		}
		if r.run != n {
			return last, diskerr.Damaged("run %d is missing", n)
		}
		for _, s := range r.shards {
			sh := &c.fig.shards[s.shard]
			sh.changed, sh.entries, sh.tombs = s.changed, s.entries, s.tombs
		}
	}
	c.run = last.run
	return last, nil
}

// count makes a pass over all keys. It fills in the figures that are not kept, and verifies the
// others.
func (c *content) count() error {
	f, err := c.recount(c.readSeq.Load())
	if err != nil {
		return err
	}
	for i := range f.shards {
		got, want := &f.shards[i], &c.fig.shards[i]
		if got.entries != want.entries || got.tombs != want.tombs {
			return diskerr.Damaged("shard %d has %d entries and %d tombstones, it should have %d and %d",
				i, got.entries, got.tombs, want.entries, want.tombs)
		}
		got.changed, got.horizon, got.generation = want.changed, want.horizon, want.generation
	}
	c.fig = *f
	return nil
}

// recount counts everything that a reader at seq sees.
func (c *content) recount(seq uint64) (*figures, error) {
	if c.known != nil {
		c.known.forget()
	}
	f := new(figures)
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

func (c *content) recountShard(s cluster.Shard, seq uint64, f *figures) error {
	sh := &f.shards[s]
	return c.eachState(s, seq, func(key []byte, st entryState) {
		sh.live += int64(st.size)
		if st.kind == kindTombstone {
			sh.tombs++
			sh.tombBytes += int64(st.size)
			sh.graves.add(item{uint64(st.lsn), string(key)})
			return
		}
		sh.entries++
		sh.cached.note(key, st, +1)
		if isHidden(key) {
			sh.hidden.note(key, st, +1)
			return
		}
		if c.known != nil {
			c.known.fill(key, st)
		}
		f.counts[slotOf(key)]++
		if st.expiresAt != 0 {
			sh.due.add(dueItem(key, st))
		}
	})
}

// eachState calls f with each entry and tombstone of a shard that a reader at seq sees. The key is
// valid only during the call.
func (c *content) eachState(s cluster.Shard, seq uint64, f func(key []byte, st entryState)) error {
	return c.eachUntil(s, nil, seq, func(key []byte, st entryState) bool {
		f(key, st)
		return true
	})
}

// eachUntil is eachState, but begins at a key (nil: the first one) and ends when f returns false.
func (c *content) eachUntil(s cluster.Shard, from []byte, seq uint64, f func(key []byte, st entryState) bool) (err error) {
	defer c.guard(faults(), &err)
	txn := c.read(seq)
	defer txn.Discard()
	it := c.iterate(txn, s, badger.IteratorOptions{Prefix: shardPrefix(s)})
	defer it.Close()
	if from == nil {
		from = shardFirst(s)
	}
	for it.Seek(from); it.Valid(); it.Next() {
		key := it.Item().Key()
		if !inShard(key, s) {
			break
		}
		st, err := c.stateOf(it.Item(), false)
		if err != nil {
			return fmt.Errorf("read shard %d: %w", s, err)
		}
		if !f(key, st) {
			break
		}
	}
	return nil
}
