package memory

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// A replica must not stay in recovery because scans have built indexes that take the sync's space.
func TestIndexesGiveWayToASync(t *testing.T) {
	scans := map[string]func(*testing.T, *Engine){
		"the key index": func(t *testing.T, e *Engine) {
			indexed(t, e)
			e.keys.builder.Wait()
		},
		"the orders of shards": func(t *testing.T, e *Engine) {
			for slot := range cluster.AllSlots().All() {
				_, _, err := e.Select(slot, storage.Query{Limit: 1, Bytes: 1})
				noError(t, err)
			}
		},
	}
	for name, scan := range scans {
		t.Run(name, func(t *testing.T) {
			from, w := newWriter(t), &writer{t: t, e: New(Options{MaxMemory: 3 << 20})}
			defer w.e.Close()
			random, noise := rand.NewChaCha8([32]byte{}), make([]byte, 6<<10)
			var keys []string
			for i := range 100 {
				random.Read(noise)
				keys = append(keys, fmt.Sprintf("%x", noise))
				from.set(keys[i], 1)
				w.set(keys[i], 1)
			}
			plain := w.e.Held()
			stage := func(bytes int64) {
				plan := storage.StagePlan{History: testHistory(), Bytes: bytes}
				for i := range plan.Kinds {
					plan.Kinds[i] = storage.StageFull
				}
				st, err := w.e.Stage(plan)
				noError(t, err)
				st.Drop()
			}

			scan(t, w.e)
			if stage(1); w.e.Held() == plain {
				t.Fatal("a sync that had room has dropped the index")
			}
			stage(plain)

			scan(t, w.e)
			w.syncFrom(from) // its plan names no size, so only its blocks lack space
			checkKeyIndex(t, w.e, keys)
		})
	}
}
