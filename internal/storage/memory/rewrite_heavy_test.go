//go:build heavy

package memory

import (
	"bytes"
	"sync"
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Readers copy values after they have released the lock. None may see half of a rewrite.
func TestReadersSeeWholeValues(t *testing.T) {
	testkit.Slow(t)
	key := []byte(rewriteKey(0))
	reads := map[string]func(e *Engine) []byte{
		"Get": func(e *Engine) []byte {
			got, _, _ := e.Get(rewriteSlot, key, nil)
			return got.Value
		},
		"GetMany": func(e *Engine) []byte {
			got, _ := e.GetMany([]storage.Key{{Slot: rewriteSlot, Key: key}}, 1<<20)
			return got[0].Value
		},
		"Scan": func(e *Engine) []byte {
			got, _, _ := e.Scan(rewriteSlot, nil, nil, 1, 1<<20)
			return got[0].Value
		},
	}
	for name, read := range reads {
		t.Run(name, func(t *testing.T) {
			w := &writer{t: t, e: New(Options{})}
			set := func(i int) {
				w.write(record.Record{Key: key, Value: bytes.Repeat([]byte{byte(i)}, 32<<10)})
			}
			set(0)
			var reader sync.WaitGroup
			reader.Go(func() {
				for range 1000 {
					if v := read(w.e); bytes.Count(v, v[:1]) != len(v) {
						t.Error("a value is torn")
						return
					}
				}
			})
			for i := range 1000 {
				set(i)
			}
			reader.Wait()
			if n := w.e.shard(rewriteSlot).borrowers.Load(); n != 0 {
				t.Errorf("%d borrowers are left", n)
			}
		})
	}
}
