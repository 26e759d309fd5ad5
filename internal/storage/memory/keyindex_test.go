package memory

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"runtime"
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

var noError = testkit.Must

// indexed returns all keys of the index.
func indexed(t testing.TB, e *Engine) (keys []string) {
	t.Helper()
	noError(t, e.Keys(t.Context(), storage.Range{}, false, func(key []byte) bool {
		keys = append(keys, string(key))
		return true
	}))
	return keys
}

// checkKeyIndex verifies that the index has the wanted keys at once, no others at rest, and that
// the engine counts its bytes.
func checkKeyIndex(t *testing.T, e *Engine, want []string) {
	t.Helper()
	got := indexed(t, e)
	for _, key := range want {
		if _, ok := slices.BinarySearch(got, key); !ok {
			t.Fatalf("the index lacks %q", key)
		}
	}
	e.keys.builder.Wait()
	if got = indexed(t, e); len(got) != len(want) {
		t.Fatalf("at rest the index has %d keys, want %d", len(got), len(want))
	}
	held := e.keys.current.Load().tree.Bytes()
	indexes := held
	for i := range e.shards {
		held += e.shards[i].held
		indexes += e.shards[i].sortedBytes()
	}
	if got := e.cfg.indexes.Load(); got != indexes {
		t.Fatalf("the engine counts %d bytes of indexes, and holds %d", got, indexes)
	}
	if got := e.Stats().Bytes; got != held {
		t.Fatalf("the engine counts %d bytes, and holds %d", got, held)
	}
}

// setAll writes n keys with a prefix, and returns them.
func (w *writer) setAll(prefix string, n int) (keys []string) {
	for i := range n {
		keys = append(keys, fmt.Sprint(prefix, i))
		w.set(keys[i], 1)
	}
	return keys
}

// syncFrom replaces the engine's content by that of another, with a full sync.
func (w *writer) syncFrom(from *writer) {
	plan := storage.StagePlan{History: testHistory()}
	for i := range plan.Kinds {
		plan.Kinds[i] = storage.StageFull
	}
	st, err := w.e.Stage(plan)
	noError(w.t, err)
	for i := range cluster.NumShards {
		shard := cluster.Shard(i)
		c, err := from.e.Capture(shard, storage.CaptureRequest{})
		noError(w.t, err)
		noError(w.t, st.Begin(shard, storage.StageFull, c.LSN(), c.Horizon(), false))
		for b, err := c.Next(); err != io.EOF; b, err = c.Next() {
			noError(w.t, errors.Join(err, st.Block(shard, b.Data, b.Token)))
		}
		c.Close()
		noError(w.t, st.End(shard))
	}
	noError(w.t, st.Install(from.lsn))
	w.lsn = from.lsn
}

func newWriter(t *testing.T) *writer {
	e := New(Options{})
	t.Cleanup(func() { e.Close() })
	return &writer{t: t, e: e}
}

// A user's key may begin with the tag of hidden records.
func TestIndexLeavesOutOnlyHiddenRecords(t *testing.T) {
	for _, early := range []bool{false, true} { // do the writers add the keys, or the build?
		w := newWriter(t)
		if early {
			checkKeyIndex(t, w.e, nil)
		}
		keys := append(w.setAll("{a}", 3), w.setAll("{b}", 3)...)
		cutoff := record.NewCutoff(7, 1)
		w.lsn++
		noError(t, w.e.Apply(w.lsn, []record.Record{cutoff}))
		checkKeyIndex(t, w.e, keys)

		w.set(string(cutoff.Key), 1)
		noError(t, w.e.DropSlots(cluster.Slots(7, 7)))
		checkKeyIndex(t, w.e, append(keys, string(cutoff.Key)))
	}
}

func TestIndexFollowsInstalls(t *testing.T) {
	w, a, b := newWriter(t), newWriter(t), newWriter(t)
	checkKeyIndex(t, w.e, w.setAll("old", 600))
	ofA := append(a.setAll("old", 300), a.setAll("a", 600)...)
	ofB := append(b.setAll("old", 100), b.setAll("b", 600)...)
	w.syncFrom(a)
	checkKeyIndex(t, w.e, ofA)
	for _, from := range []*writer{b, a, b} { // each comes while the last is being corrected
		w.syncFrom(from)
	}
	checkKeyIndex(t, w.e, append(ofB, w.setAll("later", 100)...))
}

func TestIndexFollowsWhatRemovesKeys(t *testing.T) {
	w := newWriter(t)
	keys := w.setAll("k", 2000)
	checkKeyIndex(t, w.e, keys)
	gone := func(f func(cluster.Slot) bool) {
		t.Helper()
		n := len(keys)
		keys = slices.DeleteFunc(keys, func(k string) bool { return f(cluster.KeySlot([]byte(k))) })
		if checkKeyIndex(t, w.e, keys); len(keys) == n {
			t.Fatal("no key has gone")
		}
	}
	noError(t, w.e.DropSlots(cluster.Slots(30, 4000))) // whole shards, and parts of two
	gone(func(s cluster.Slot) bool { return s >= 30 && s <= 4000 })

	shard := cluster.KeySlot([]byte(keys[0])).Shard()
	w.lsn++
	w.e.Lock(shard)
	noError(t, w.e.Apply(w.lsn, []record.Record{record.NewClear(shard)}))
	w.e.Unlock(shard)
	gone(func(s cluster.Slot) bool { return s.Shard() == shard })

	w.del(keys[0])
	w.del(keys[1])
	w.set(keys[1], 1)
	noError(t, w.e.Purge(w.lsn, 0))
	checkKeyIndex(t, w.e, keys[1:])

	if noError(t, w.e.Reset()); w.e.Held() != 0 {
		t.Errorf("%d bytes are held after Reset", w.e.Held())
	}
	checkKeyIndex(t, w.e, w.setAll("new", 100))
}

func TestIndexIsBuiltBesideWriters(t *testing.T) {
	seed := testseed.For(t)
	t.Log("seed", seed)
	rng, w := rand.New(rand.NewPCG(seed, 0)), newWriter(t)
	live := map[string]bool{}
	for range testkit.BySize(3, 3, 100) {
		w.e.dropIdle(math.MaxInt64)
		var wg sync.WaitGroup
		for i := range 3000 {
			if i == 500 {
				wg.Go(w.e.KeepIndex)
			}
			if key := fmt.Sprintf("{%d}%d", rng.IntN(4), rng.IntN(1000)); rng.IntN(3) == 0 {
				w.del(key)
				delete(live, key)
			} else {
				w.set(key, rng.IntN(20))
				live[key] = true
			}
		}
		wg.Wait()
		checkKeyIndex(t, w.e, slices.Collect(maps.Keys(live)))
	}
}

// Keys waits for the build, until its context ends or the engine is closed.
func TestKeysWaitsForTheBuild(t *testing.T) {
	w := newWriter(t)
	w.setAll("k", 100)
	never := func([]byte) bool { t.Error("an incomplete index has answered"); return false }
	w.e.Lock(200) // holds up the builder
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	err := w.e.Keys(ended, storage.Range{}, false, never)
	if state := w.e.Index().State; !errors.Is(err, context.Canceled) ||
		state != storage.IndexBuilding {
		t.Errorf("state %d: %v", state, err)
	}
	var wg sync.WaitGroup
	wg.Go(func() { err = w.e.Keys(t.Context(), storage.Range{}, false, never) })
	wg.Go(func() { w.e.Close() })
	for !w.e.closed.Load() {
		runtime.Gosched()
	}
	w.e.Unlock(200)
	wg.Wait()
	w.e.KeepIndex()
	if !errors.Is(err, storage.ErrClosed) || w.e.Index().State != storage.IndexNone ||
		w.e.Held() != 0 {
		t.Errorf("after Close: %v, %+v, %d bytes", err, w.e.Index(), w.e.Held())
	}
}

func TestIdleIndexIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWriter(t)
		keys := w.setAll("k", 1000)
		before := w.e.Held()
		after := func(d time.Duration, want storage.IndexState) {
			t.Helper()
			time.Sleep(d)
			noError(t, w.e.Settle())
			if got := w.e.Index().State; got != want ||
				(w.e.Held() == before) != (got == storage.IndexNone) {
				t.Fatalf("state %d, want %d; the index takes %d bytes",
					got, want, w.e.Held()-before)
			}
		}
		after(time.Minute, storage.IndexNone)
		w.e.KeepIndex()
		after(9*time.Minute, storage.IndexReady)
		checkKeyIndex(t, w.e, keys)
		after(9*time.Minute, storage.IndexReady)
		w.e.KeepIndex()
		after(9*time.Minute, storage.IndexReady)
		after(time.Minute, storage.IndexNone)
		checkKeyIndex(t, w.e, append(keys, w.setAll("later", 100)...))
	})
}

// Lookup returns copies, leaves nothing borrowed, and does not protect an entry from eviction.
func TestLookup(t *testing.T) {
	w := newCache(t)
	w.cache("a", 10)
	w.stamp("b", 10, 1)
	w.del("c")
	var keys []storage.Key
	for _, k := range []string{"none", "a", "c", "b", "a"} {
		keys = append(keys, storage.Key{Slot: cluster.KeySlot([]byte(k)), Key: []byte(k)})
	}
	got, read, err := w.e.Lookup(keys, false, 22)
	w.stamp("b", 10, 2)
	if err != nil || read != 4 || len(got) != 2 || got[1].Value[0] != 1 ||
		&got[1].Key[0] != &keys[3].Key[0] {
		t.Fatal(got, read, err)
	}
	if sh := w.e.shard(keys[3].Slot); sh.borrowers.Load() != 0 {
		t.Error("the shard is still borrowed")
	}
	if w.e.shard(keys[1].Slot).active.cache.wasRead(0) {
		t.Error("the entry counts as read")
	}
}

// A write is in the log before it is applied. A watch may have shown it by then, so a scan that
// begins in between has to wait for it, as Get does.
func TestKeysWaitsForAWriter(t *testing.T) {
	e, key := New(Options{}), []byte("k")
	defer e.Close()
	keys := func() (n int) {
		if err := e.Keys(t.Context(), storage.Range{}, false, func([]byte) bool {
			n++
			return true
		}); err != nil {
			t.Error(err)
		}
		return n
	}
	keys()
	slot, found := cluster.KeySlot(key), make(chan int, 1)
	e.Lock(slot.Shard())
	go func() { found <- keys() }()
	for range 1000 { // a goroutine that waits for a lock is never idle for synctest
		runtime.Gosched()
	}
	err := e.Apply(1, []record.Record{{Slot: slot, Key: key}})
	e.Unlock(slot.Shard())
	if n := <-found; n != 1 || err != nil {
		t.Errorf("%d keys: %v", n, err)
	}
}
