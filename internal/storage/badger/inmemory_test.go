//go:build heavy

package badger

import (
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/record"
)

// Without files, Badger panics for a value as long as its threshold, and refuses longer ones.
func TestInMemoryTakesLongValues(t *testing.T) {
	e := openAt(t, Options{InMemory: true})
	t.Cleanup(func() { check(t, e.Close()) })
	key := []byte("key")
	for i := range 64 { // with its header, one of them has just that length
		r := record.Record{LSN: cluster.LSN(i + 1), Slot: cluster.KeySlot(key), Key: key,
			Value: make([]byte, layout.ValueThreshold-32+i)}
		check(t, applyEntry(e, r.LSN, []record.Record{r}))
		check(t, e.Flush(t.Context()))
	}
}
