package memory

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/internal/testing/testseed"
)

// scanAll counts the entries by scanning each slot in pages.
func scanAll(tb testing.TB, e *Engine) (n int) {
	tb.Helper()
	for slot := range cluster.Slot(cluster.NumSlots) {
		n += len(scanSlot(tb, e, slot, 256))
	}
	return n
}

// scanSlot returns a slot's entries, read in pages, and fails unless their keys rise.
func scanSlot(tb testing.TB, e *Engine, slot cluster.Slot, page int) (all []storage.Entry) {
	tb.Helper()
	var after []byte
	for {
		entries, more, err := e.Scan(slot, nil, after, page, 1<<40)
		if err != nil {
			tb.Fatal(err)
		}
		for _, en := range entries {
			if after != nil && string(en.Key) <= string(after) {
				tb.Fatalf("slot %d: %q comes behind %q", slot, en.Key, after)
			}
			after = en.Key
		}
		all = append(all, entries...)
		if !more {
			return all
		}
	}
}

// unsortAll forgets what scans have left behind.
func unsortAll(e *Engine) {
	for i := range e.shards {
		e.shards[i].dropIdleOrder(math.MaxInt64)
	}
}

// checkOrders holds the order of a shard against its index, and returns the bytes that it takes.
// The shard is not being sorted.
func checkOrders(t testing.TB, sh *shard) (held int64) {
	t.Helper()
	if sh.bySlot == nil {
		return 0
	}
	var counts [cluster.SlotsPerShard]int32
	sh.bySlot.tree.Ascend(nil, nil, func(k []byte) bool {
		raw, ok := sh.get(sh.hash(k[1:]), k[1:])
		if !ok || !visible(raw) || byte(record.HeadOf(raw).Slot()%cluster.SlotsPerShard) != k[0] {
			t.Errorf("%q is sorted, but is no entry", k)
		}
		counts[k[0]]++
		return true
	})
	if counts != sh.counts {
		t.Fatalf("the slots have %v keys, sorted are %v", sh.counts, counts)
	}
	return sh.sortedBytes()
}

func fill(t *testing.T, e *Engine, keys int) *writer {
	t.Helper()
	w := &writer{t: t, e: e}
	for i := range keys {
		w.set(fmt.Sprint("key", i), 10)
	}
	return w
}

// The orders take a few bytes for each key, and give them back when nobody scans.
func TestOrdersAreCountedAndDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 3000
		e := New(Options{})
		fill(t, e, keys)
		before := e.Held()
		if n := scanAll(t, e); n != keys {
			t.Fatalf("%d entries of %d", n, keys)
		}
		if took := e.Held() - before; took < keys || took > 24*keys {
			t.Errorf("the orders of %d keys take %d bytes", keys, took)
		}
		for i := range e.shards {
			checkTable(t, &e.shards[i])
		}
		slot := cluster.KeySlot([]byte("key0"))
		for range 2 {
			scanSlot(t, e, slot, 10)
			time.Sleep(6 * time.Minute)
			e.dropIdle(time.Now().Unix())
		}
		if kept := e.shard(slot).sortedBytes(); kept == 0 || e.Held() != before+kept {
			t.Errorf("%d bytes are left, %d in the shard that is scanned", e.Held()-before, kept)
		}
	})
}

// TestScanWithEqualTags: keys of different slots whose hashes have the same tag are told apart. Of
// so many keys in one shard some do.
func TestScanWithEqualTags(t *testing.T) {
	const keys = 40_000
	e := New(Options{})
	w := &writer{t: t, e: e}
	var slots []cluster.Slot
	for i := 0; len(slots) < 4; i++ {
		if slot := cluster.KeySlot(fmt.Append(nil, "{", i, "}")); slot.Shard() == 7 &&
			!slices.Contains(slots, slot) {
			slots = append(slots, slot)
			for k := range keys / 4 {
				w.set(fmt.Sprint("{", i, "}", k), 1)
			}
		}
	}
	for _, slot := range slots {
		if n := len(scanSlot(t, e, slot, 1000)); n != keys/4 {
			t.Errorf("%d entries of %d", n, keys/4)
		}
	}
	checkTable(t, &e.shards[7])
}

// A shard is sorted in small steps. The order is right, whatever happens between two of them.
func TestChangesWhileSorting(t *testing.T) {
	const keys = 500
	slot := cluster.KeySlot([]byte("{sort}"))
	for at, pauses := 0, 0; at <= pauses; at = 2*at + 1 { // at 0 the pauses are counted
		for _, replaced := range []bool{false, true} {
			e := New(Options{})
			w := &writer{t: t, e: e}
			for i := range keys {
				w.set(fmt.Sprint("{sort}", i), 1)
			}
			sh, n := e.shard(slot), 0
			sh.sortAll(func() {
				if n++; n != at {
					return
				}
				if replaced {
					e.clear(sh)
				}
				for i := range keys { // enough to split the segments of the index
					w.set(fmt.Sprint("{sort}new", i), 1)
					w.del(fmt.Sprint("{sort}", 3*i))
				}
			})
			if at == 0 {
				if pauses = n; n < keys/keyStep {
					t.Fatalf("%d pauses for %d keys", n, keys)
				}
			}
			checkTable(t, sh)
			if got, want := len(scanSlot(t, e, slot, 100)), e.Count(slot); got != want ||
				want == 0 {
				t.Errorf("changed at pause %d: %d entries of %d", at, got, want)
			}
		}
	}
}

// TestScanWhileWriting: what stays throughout is in every scan, what was never there in none,
// whatever writers, the cleaner and the replacement of the content do in between.
func TestScanWhileWriting(t *testing.T) {
	const keys, slots = 3000, 8
	seed := testseed.For(t)
	t.Logf("seed %d", seed)
	e := New(Options{BlockSize: minBlock})
	w := &writer{t: t, e: e}
	// Keys of a few slots of one shard, so that there is much to sort.
	var names []string
	var tags []string
	for i := 0; len(tags) < slots; i++ {
		if tag := fmt.Sprint("{", i, "}"); cluster.KeySlot([]byte(tag)).Shard() == 7 {
			tags = append(tags, tag)
		}
	}
	for i := range keys {
		names = append(names, fmt.Sprint(tags[i%slots], i))
		if i%2 == 0 {
			w.set(names[i], 20)
		}
	}
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		rng := rand.New(rand.NewPCG(seed, 1))
		lsn := w.lsn
		apply := func(r record.Record) {
			lsn++
			r.Slot = cluster.KeySlot(r.Key)
			if err := e.Apply(lsn, []record.Record{r}); err != nil {
				t.Error(err)
			}
		}
		write := func(r record.Record) {
			e.Lock(7)
			defer e.Unlock(7)
			apply(r)
		}
		for {
			select {
			case <-stop:
				return
			default:
			}
			switch i := rng.IntN(keys); {
			case rng.IntN(500) == 0: // as an installation does
				e.Lock(7)
				e.clear(&e.shards[7])
				for k := 0; k < keys; k += 2 {
					apply(record.Record{Key: []byte(names[k]), Value: make([]byte, 20)})
				}
				e.Unlock(7)
			case i%2 == 0:
				write(record.Record{Key: []byte(names[i]), Value: make([]byte, 20+rng.IntN(300))})
			case i%4 == 1:
				write(record.Record{Key: []byte(names[i]), Value: make([]byte, 20)})
				write(record.Record{Key: []byte(names[i]), Tombstone: true})
			}
		}
	})
	slot := func(i int) cluster.Slot { return cluster.KeySlot([]byte(tags[i%slots])) }
	for range testkit.BySize(8, 8, 30) {
		unsortAll(e)
		for i := range slots {
			seen := map[string]bool{}
			for _, en := range scanSlot(t, e, slot(i), 100) {
				seen[string(en.Key)] = true
			}
			for k := i; k < keys; k += slots {
				if k%2 == 0 && !seen[names[k]] {
					t.Errorf("%s is missing", names[k])
				}
				if k%4 == 3 && seen[names[k]] {
					t.Errorf("%s was never there", names[k])
				}
			}
		}
	}
	close(stop)
	wg.Wait()
	checkTable(t, &e.shards[7])
}
