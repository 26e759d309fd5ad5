package badger

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// checkLookup compares Lookup with Get, which has no cache. It leaves the keys in the cache.
func checkLookup(t *testing.T, e *Engine, keys []string) {
	t.Helper()
	for _, name := range keys {
		k := storage.Key{Slot: cluster.KeySlot([]byte(name)), Key: []byte(name)}
		want := []storage.Entry{}
		en, ok, err := e.Get(k.Slot, k.Key, nil)
		if check(t, err); ok && !en.Tombstone {
			en.Key = k.Key
			want = append(want, en)
		}
		for range 2 {
			got, _, err := e.Lookup([]storage.Key{k}, false, 1)
			if check(t, err); !reflect.DeepEqual(got, want) {
				t.Fatalf("Lookup of %s = %+v, want %+v", name, got, want)
			}
		}
	}
}

func TestScanCacheIsExact(t *testing.T) {
	keys, old := numbered("key%d", 0, 20), script{seed: 1, keys: 20}
	slot := cluster.KeySlot([]byte(keys[0]))
	install := func(full bool) func(*testing.T, *Engine) {
		return func(t *testing.T, e *Engine) {
			check(t, old.stage(t, e, stepsHistory(t, 1), full, false).Install(stepsNew))
		}
	}
	for name, change := range map[string]func(*testing.T, *Engine){
		"write":     func(t *testing.T, e *Engine) { commitKeys(t, e, false, keys...) },
		"delete":    func(t *testing.T, e *Engine) { commitKeys(t, e, true, keys...) },
		"delta":     install(false),
		"full sync": install(true),
		"reset":     func(t *testing.T, e *Engine) { check(t, e.Reset()) },
		"dropped slots": func(t *testing.T, e *Engine) {
			check(t, e.DropSlots(cluster.AllSlots()))
		},
		"emptied shard": func(t *testing.T, e *Engine) {
			commitRecords(t, e,
				record.NewMark(slot.Shard(), cluster.GroupID{1}, cluster.GroupID{2}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			var o Options
			o.Hooks.Step = func(step string) error {
				if step == "leftovers: remove" {
					return fmt.Errorf("no %s", step) // that would remove the keys from the cache
				}
				return nil
			}
			e := openTest(t, o)
			old.fill(t, e, stepsHistory(t, 1), stepsOld-1)
			commitKeys(t, e, false, keys[0])
			checkLookup(t, e, keys)
			c := e.cur.Load()
			if _, ok := c.cache.At(c.readSeq.Load()).Get(layout.Key(nil, slot,
				[]byte(keys[0]))); !ok {
				t.Fatal("the entry is not in the cache")
			}
			change(t, e)
			checkLookup(t, e, keys)
		})
	}
}
