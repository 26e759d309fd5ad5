//go:build heavy

package badger

import (
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// What expires first goes first, then the other evictable entries, and nothing else.
func TestVictims(t *testing.T) {
	o := Options{Dir: t.TempDir(), MinFree: -1, MaxBytes: 1 << 30}
	e, lsn := openAt(t, o), cluster.LSN(0)
	apply := func(r record.Record) {
		lsn++
		r.Slot = cluster.KeySlot(r.Key)
		check(t, applyEntry(e, lsn, []record.Record{r}))
	}
	var slots storage.SlotMask
	for i := range slots {
		slots[i] = 0xffff_ffff_ffff_0f0f
	}
	left := map[string]int64{} // by when each may go
	for round := range 2 {     // the second round gives marks and takes them away
		for i := range 600 {
			r := record.Record{Key: fmt.Appendf(nil, "{%d}%d", min(i, 400), i),
				Value: make([]byte, i%7*200), Evictable: (i+round)%3 != 0}
			rank := int64(1 << 62)
			if i%4 == 0 {
				r.ExpiresAt, rank = int64(1000-i), int64(1000-i)
			}
			if apply(r); round == 1 && r.Evictable && slots.Has(cluster.KeySlot(r.Key)) {
				left[string(r.Key)] = rank
			}
		}
		check(t, e.Flush(t.Context()))
	}
	for step := 0; len(left) > 0; step++ {
		if step == 2 {
			recounted(t, e)
			check(t, e.Close())
			if e = openAt(t, o); !e.Budget().Caches() {
				t.Error("the engine has not noticed the evictable entries that it loaded")
			}
		}
		victims, err := e.Victims(&slots, 10_000)
		if err != nil || len(victims) == 0 {
			t.Fatalf("no victims among %d entries: %v", len(left), err)
		}
		latest := int64(0)
		for _, v := range victims {
			rank, ok := left[string(v.Key)]
			if got, _, _ := e.Get(v.Slot, v.Key, nil); !ok || got.LSN != v.LSN {
				t.Fatalf("%s at %d must not be a victim", v.Key, v.LSN)
			}
			latest = max(latest, rank)
			delete(left, string(v.Key))
			apply(record.Record{Key: v.Key, Tombstone: true})
		}
		for key, rank := range left {
			if rank < latest {
				t.Fatalf("%s expires at %d and stays, another one went that has %d",
					key, rank, latest)
			}
		}
		check(t, e.Flush(t.Context()))
	}
	if victims, err := e.Victims(&slots, 1); err != nil || len(victims) > 0 {
		t.Errorf("at the end: %d victims, %v", len(victims), err)
	}
	recounted(t, e)
}
