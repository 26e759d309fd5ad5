package memory

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testseed"
)

func newCache(t *testing.T) *writer {
	return &writer{t: t, e: New(Options{MaxMemory: 8 << 20})}
}

func allSlots() *storage.SlotMask {
	var m storage.SlotMask
	for i := range m {
		m[i] = ^uint64(0)
	}
	return &m
}

// named returns a key of one of four slots.
func named(kind string, i int) string { return fmt.Sprintf("{%d}%s%06d", i%4, kind, i) }

func (w *writer) cache(key string, size int) {
	w.write(record.Record{Key: []byte(key), Value: make([]byte, size), Evictable: true})
}

func (w *writer) read(key string) bool {
	e, ok, _ := w.e.Get(cluster.KeySlot([]byte(key)), []byte(key), nil)
	return ok && !e.Tombstone
}

// evict does one step of eviction as a node does it, and returns the number of victims.
func (w *writer) evict(slots *storage.SlotMask) int {
	w.t.Helper()
	victims, err := w.e.Victims(slots, 1)
	for _, v := range victims {
		if e, _ := w.e.Current(v.Slot, v.Key); !e.Evictable || e.LSN != v.LSN ||
			!slots.Has(v.Slot) {
			w.t.Fatalf("victim %s at %d holds %+v", v.Key, v.LSN, e)
		}
		w.del(string(v.Key))
	}
	if err == nil {
		err = w.e.Sweep()
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return len(victims)
}

// flood writes entries that nobody reads, and evicts as many.
func (w *writer) flood(kind string, n int) {
	for i, owed := 0, 0; i < n; i++ {
		w.cache(named(kind, i), 100)
		if owed++; owed > 0 {
			owed -= w.evict(allSlots())
		}
	}
}

func TestReadEntriesOutlastAScan(t *testing.T) {
	const n = 500
	w := newCache(t)
	for i := range n {
		w.cache(named("old", i), 100)
		if i%5 == 0 {
			w.read(named("old", i))
		}
		if i%10 == 0 { // a new value still counts as read
			w.cache(named("old", i), 100)
		}
	}
	w.flood("scan", 3*n)
	for i := range n {
		if there := w.read(named("old", i)); there != (i%5 == 0) {
			t.Fatalf("entry %d is there: %v", i, there)
		}
	}
	w.flood("long", (2*passLength+3)*n)
	for i := range n {
		if w.read(named("old", i)) {
			t.Fatalf("entry %d stays although it is no longer read", i)
		}
	}
}

func TestNewEntriesGetTimeToBeRead(t *testing.T) {
	w := newCache(t)
	for i := range 2000 {
		w.cache(named("k", i), 100)
		if i < 1950 {
			w.read(named("k", i))
		}
	}
	if w.evict(allSlots()) == 0 {
		t.Fatal("no victims")
	}
	for i := 1950; i < 2000; i++ {
		if !w.read(named("k", i)) {
			t.Fatalf("entry %d was evicted right after it was written", i)
		}
	}
}

// Eviction, the cleaner and purges take turns. The stats stay right, and the hand finds all
// evictable entries of the slots that it is given.
func TestEvictionKeepsTablesRight(t *testing.T) {
	seed := testseed.For(t)
	t.Log("seed", seed)
	rnd, w := rand.New(rand.NewPCG(seed, 0)), newCache(t)
	for range 10_000 {
		key, size := named("k", rnd.IntN(2000)), rnd.IntN(1<<rnd.IntN(13))
		switch p := rnd.IntN(1000); {
		case p < 500:
			w.cache(key, size)
		case p < 600:
			w.set(key, size)
		case p < 700:
			w.del(key)
		case p < 720:
			w.evict(allSlots())
		case p < 722:
			if w.e.Purge(w.lsn, 0) != nil || w.e.Compact(0, 5) != nil {
				t.Fatal("cannot tidy")
			}
			checkTable(t, w.e.shard(cluster.KeySlot([]byte(key))))
		default:
			w.read(key)
		}
	}
	w.cache(named("k", 0), 1)
	some, slot := allSlots(), cluster.KeySlot([]byte(named("k", 0)))
	some[slot.Shard()] &^= slotBit(slot)
	for w.evict(some) > 0 {
	}
	if got, want := w.e.Usage().Evictable, w.e.shard(slot).cached.bytes; got != want || got == 0 {
		t.Errorf("%d evictable bytes are left, %d in the slot that was left out", got, want)
	}
	for w.evict(allSlots()) > 0 {
	}
	if u := w.e.Usage(); u.Evictable != 0 || u.Kept == 0 {
		t.Errorf("left: %+v", u)
	}
}

// Survivors and tombstones go to blocks of their own. A resumed stream must not miss them there.
func TestStreamResumesAcrossEviction(t *testing.T) {
	w := newCache(t)
	shard := cluster.KeySlot([]byte(named("k", 0))).Shard()
	got := map[string]bool{}
	var req storage.CaptureRequest
	for i := 0; i < 2000; i += 4 {
		w.cache(named("k", i), 100)
		if i%3 == 0 {
			w.read(named("k", i))
		}
		if i%200 == 0 {
			w.evict(allSlots())
		}
		c, err := w.e.Capture(shard, req)
		if err != nil {
			t.Fatal(err)
		}
		for b, err := c.Next(); err == nil; b, err = c.Next() {
			req = storage.CaptureRequest{Token: b.Token, Position: c.LSN()}
			for data := b.Data; len(data) > 0; data = data[record.SizeOf(data):] {
				got[string(record.KeyOf(data))] = !record.HeadOf(data).Tombstone()
			}
		}
		c.Close()
	}
	for i := 0; i < 2000; i += 4 {
		if key := named("k", i); got[key] != w.read(key) {
			t.Fatalf("%s is in the stream: %v", key, got[key])
		}
	}
}
