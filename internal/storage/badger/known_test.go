//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// A write that was foreseen, and one that was not, find what they replace without a look, as long
// as nothing else has changed the content; and whatever does, the stats stay exact.
func TestKnownInEngine(t *testing.T) {
	e := openTest(t, Options{Node: "node", MinFree: -1})
	check(t, e.SetHistory(stepsHistory(t, 1)))
	key, lsn := []byte("key"), cluster.LSN(0)
	slot := cluster.KeySlot(key)
	full := layout.Key(nil, slot, key)
	write := func(value string, tombstone, foresee bool) {
		t.Helper()
		lsn++
		r := record.Record{LSN: lsn, Slot: slot, Key: key, Tombstone: tombstone}
		if !tombstone {
			r.Value = []byte(value)
		}
		e.Lock(slot.Shard())
		if foresee {
			e.Sight(slot, key)
		}
		err := e.Apply(lsn, []record.Record{r})
		e.Unlock(slot.Shard())
		check(t, err)
		check(t, e.Flush(t.Context()))
		// The writer releases writers first, and notes their keys before it takes a job.
		check(t, e.do(func(*content) error { return nil }))
	}
	expect := func(when string, kind layout.Kind, entries, tombs int64) {
		t.Helper()
		if got := e.known.Get(full); got.Kind != kind {
			t.Errorf("%s: %+v is known", when, got)
		}
		s := e.Stats()
		c := e.cur.Load()
		f, err := c.recount(c.readSeq.Load())
		check(t, err)
		if s.Entries != entries || s.Tombstones != tombs || int64(e.Count(slot)) != entries ||
			s.LiveBytes != f.Live() {
			t.Errorf("%s: %+v, count %d, and there are %d bytes; want %d entries and %d tombstones",
				when, s, e.Count(slot), f.Live(), entries, tombs)
		}
	}
	expect("nothing written", layout.KindNone, 0, 0)
	for _, foresee := range []bool{true, false} {
		write("one", false, foresee)
		expect("written", layout.KindEntry, 1, 0)
		write("longer than that", false, foresee)
		expect("written over", layout.KindEntry, 1, 0)
		write("", true, foresee)
		expect("deleted", layout.KindTombstone, 0, 1)
		write("again", false, foresee)
		expect("written again", layout.KindEntry, 1, 0)
		write("", true, foresee)
		check(t, e.Purge(lsn, 0))
		expect("purged", layout.KindNone, 0, 0)
		write("after the purge", false, foresee)
		expect("written after the purge", layout.KindEntry, 1, 0)
		check(t, e.DropSlots(cluster.Slots(slot, slot)))
		expect("dropped", layout.KindUnknown, 0, 0)
		write("once more", false, foresee)
		expect("written after that", layout.KindEntry, 1, 0)
		check(t, e.Reset())
		lsn = 0
		check(t, e.SetHistory(stepsHistory(t, 1)))
		expect("reset", layout.KindNone, 0, 0)
	}
}

func TestIdleness(t *testing.T) {
	i := idleness{}
	for n, step := range []struct {
		written int64
		idle    bool
	}{{0, true}, {5, false}, {5, true}, {6, false}, {7, false}, {7, true}} {
		if got := i.since(step.written, 0); got != step.idle {
			t.Errorf("look %d, at %d: idle %v", n, step.written, got)
		}
	}
	if !i.since(1000, 100<<20) || i.since(1<<20, 100<<20) {
		t.Error("a few writes keep a large state cache, or many do not")
	}
}

// After a restart, writes look their keys up until that has cost as much as a pass over their
// shard. That pass follows at once. From then on all keys of the shard are known, and so are those
// that are absent. Other shards are not read.
func TestKnownAfterLookups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 4000
		o := Options{Dir: t.TempDir(), MinFree: -1, Node: "node"}
		e, lsn := openAt(t, o), cluster.LSN(0)
		keyOf := func(tag string, i int) (cluster.Slot, []byte) {
			return cluster.KeySlot([]byte(tag)), fmt.Append(nil, tag, i)
		}
		write := func(tag string, count int) {
			lsn++
			recs := make([]record.Record, count)
			for i := range recs {
				slot, key := keyOf(tag, i)
				recs[i] = record.Record{LSN: lsn, Slot: slot, Key: key, Value: key}
			}
			e.Lock(recs[0].Slot.Shard())
			check(t, e.Apply(lsn, recs))
			e.Unlock(recs[0].Slot.Shard())
			check(t, e.Flush(t.Context()))
		}
		kindOf := func(tag string, i int) layout.Kind {
			synctest.Wait()
			slot, key := keyOf(tag, i)
			return e.known.Peek(layout.Key(nil, slot, key)).Kind
		}
		write("{a}", keys)
		write("{b}", keys)
		check(t, e.Close())
		e = openTest(t, o)

		write("{a}", 5)
		time.Sleep(2 * renewEvery)
		if kindOf("{a}", keys-1) != layout.KindUnknown {
			t.Error("a few lookups have caused a pass")
		}
		write("{a}", keys/2)
		if kindOf("{a}", keys-1) != layout.KindEntry || kindOf("{a}", keys) != layout.KindNone {
			t.Error("many lookups have not caused a pass at once")
		}
		if kindOf("{b}", 0) != layout.KindUnknown {
			t.Error("the lookups in one shard have caused a pass over another")
		}
		write("{b}", keys/6) // too few to wake the sweeper
		time.Sleep(2 * renewEvery)
		if kindOf("{b}", keys-1) != layout.KindEntry {
			t.Error("the sweeper has not made the pass in its turn")
		}
	})
}

// learnAll makes a pass over each shard.
func learnAll(e *Engine) error {
	for s := range cluster.NumShards {
		if err := e.learn(cluster.Shard(s)); err != nil {
			return err
		}
	}
	return nil
}

// knownKeys verifies what the state cache says about the keys of a script, and returns of how many
// it says anything.
func knownKeys(t *testing.T, e *Engine, keys int) (n int) {
	t.Helper()
	check(t, e.do(func(*content) error { return nil })) // the last run is settled
	c := e.cur.Load()
	for k := range keys {
		key := fmt.Appendf(nil, "key%d", k)
		full := layout.Key(nil, cluster.KeySlot(key), key)
		got := e.known.Get(full)
		if got.Kind == layout.KindUnknown {
			continue
		}
		_, want, err := c.get(full, nil)
		check(t, err)
		if want.Kind == layout.KindEntry {
			want.LSN = 0
		}
		if n++; got != want && !(want.Kind == layout.KindNone && c.mayBePurged(full, got)) {
			t.Fatalf("%s: %+v is known, %+v is there", key, got, want)
		}
	}
	return n
}

// Passes run beside writes and purges, with a cache that is large enough and with one that is not.
func TestKnownBesideWrites(t *testing.T) {
	for _, bytes := range []int64{cache.MaxStateBytes, 0} {
		s, lsn := script{seed: testseed.For(t), keys: 2000}, cluster.LSN(0)
		t.Logf("seed %d", s.seed)
		e := openAt(t, Options{InMemory: true})
		t.Cleanup(func() { check(t, e.Close()) })
		e.known.Limit(bytes)
		for range testkit.BySize(3, 3, 100) {
			e.known.Clear()
			passed := make(chan error, 1)
			go func() { passed <- learnAll(e) }()
			for range 10 {
				for range 100 {
					lsn++
					check(t, s.apply(e, lsn))
				}
				check(t, e.Purge(lsn, 0))
			}
			check(t, errors.Join(<-passed, e.Flush(t.Context())))
			if n := knownKeys(t, e, s.keys); n != s.keys && bytes > 0 {
				t.Errorf("%d of %d keys are known", n, s.keys)
			}
			recounted(t, e)
		}
	}
}

// What a large write has looked up reaches the writer, which would otherwise look up each key
// again. Afterwards the shard keeps no memory for it.
func TestALargeWriteLooksItsKeysUpOnce(t *testing.T) {
	e := openTest(t, Options{Node: "node", MinFree: -1})
	check(t, e.SetHistory(stepsHistory(t, 1)))
	slot, lsn := cluster.KeySlot([]byte("{a}")), cluster.LSN(0)
	sh := &e.shards[slot.Shard()]
	write := func(tombstone bool) {
		e.Lock(slot.Shard())
		defer e.Unlock(slot.Shard())
		lsn++
		recs := make([]record.Record, 10*maxSeen)
		for i := range recs {
			recs[i] = record.Record{LSN: lsn, Slot: slot, Key: fmt.Appendf(nil, "{a}%d", i),
				Tombstone: tombstone}
			e.Current(slot, recs[i].Key)
		}
		check(t, e.Apply(lsn, recs))
	}
	write(false)
	check(t, e.Flush(t.Context()))
	check(t, e.do(func(*content) error { // the writer stores nothing meanwhile
		e.clearCaches()
		write(true)
		for _, ch := range sh.pends.list {
			if ch.Prev.Kind != layout.KindEntry {
				return fmt.Errorf("%q replaces %+v", ch.Key, ch.Prev)
			}
		}
		return nil
	}))
	check(t, e.Flush(t.Context()))
	recounted(t, e)
	check(t, e.do(func(*content) error {
		if sh.pends.m != nil || sh.pends.list != nil {
			return errors.New("the shard keeps the room of a large write")
		}
		return nil
	}))
}

// A write of a key that was just read needs no second lookup.
func TestSightTakesWhatWasJustRead(t *testing.T) {
	e := openTest(t, Options{Cache: cache.NewBudget(0)})
	key := []byte("{q}")
	commitRecords(t, e, record.Record{Slot: gapSlot, Key: key, Value: []byte("value")})
	_, want, err := e.cur.Load().get(layout.Key(nil, gapSlot, key), nil)
	check(t, err)
	_, _, err = e.Get(gapSlot, key, nil)
	check(t, err)
	all := func([]byte) bool { return true }
	check(t, e.do(func(c *content) error { // only the cache of entries has the key afterwards
		e.known.Clear()
		return c.drop(gapSlot.Shard(), all)
	}))
	e.Lock(gapSlot.Shard())
	defer e.Unlock(gapSlot.Shard())
	e.Sight(gapSlot, key)
	if got := e.shards[gapSlot.Shard()].seen[0].state; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// A pass that ends while changes wait for the writer spares it their lookups. Its states do not
// count for a change that follows the emptying of the shard.
func TestTheWriterAsksTheStateCacheAgain(t *testing.T) {
	e := openTest(t, Options{})
	key := []byte("{q}a")
	commitRecords(t, e, record.Record{Slot: gapSlot, Key: key, Value: []byte("value")})
	shard := gapSlot.Shard()
	for _, empties := range []bool{false, true} {
		var last *layout.Change
		check(t, e.do(func(*content) error { // the writer stores nothing meanwhile
			e.clearCaches()
			recs := []record.Record{{Slot: gapSlot, Key: key, Value: []byte("another")}}
			if empties {
				recs = slices.Insert(recs, 0, record.NewClear(shard))
			}
			e.Lock(shard)
			defer e.Unlock(shard)
			for i := range recs {
				if err := e.Apply(e.Base().LSN+1+cluster.LSN(i), recs[i:i+1]); err != nil {
					return err
				}
			}
			last = e.shards[shard].pends.get(layout.Key(nil, gapSlot, key))
			return e.learn(shard)
		}))
		check(t, e.Flush(t.Context()))
		recounted(t, e)
		if got := last.Prev.Kind == layout.KindEntry; got == empties {
			t.Errorf("empties is %t, and the change replaces %+v", empties, last.Prev)
		}
	}
}
