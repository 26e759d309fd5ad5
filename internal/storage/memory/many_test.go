package memory

import (
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

func TestGetManyCountsAsARead(t *testing.T) {
	const n = 1000
	w := newCache(t)
	var keys []storage.Key
	for i := range n {
		key := []byte(named("old", i))
		if w.cache(string(key), 100); i%5 == 0 {
			keys = append(keys, storage.Key{Slot: cluster.KeySlot(key), Key: key})
		}
	}
	if _, err := w.e.GetMany(keys, 1<<20); err != nil {
		t.Fatal(err)
	}
	w.flood("scan", 3*n)
	for i := range n {
		if there := w.read(named("old", i)); there != (i%5 == 0) {
			t.Fatalf("entry %d is there: %v", i, there)
		}
	}
}
