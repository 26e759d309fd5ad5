//go:build heavy

package badger

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/wait"
)

// cacheSizes are the budgets with which the model tests run.
var cacheSizes = map[string]int64{"off": -1, "tiny": 2 << 10, "large": 0}

// answers returns what an engine answers to each kind of read.
func answers(t *testing.T, e *Engine, names []string) (all []any) {
	t.Helper()
	awaitIndex(t, e)
	var keys []storage.Key
	for _, name := range names {
		k := storage.Key{Slot: cluster.KeySlot([]byte(name)), Key: []byte(name)}
		en, ok, err := e.Get(k.Slot, k.Key, nil)
		check(t, err)
		keys, all = append(keys, k), append(all, en, ok)
	}
	many, err := e.GetMany(keys, 1<<30)
	check(t, err)
	for _, variant := range []bool{true, false} {
		found, _, err := e.Lookup(keys, variant, 1<<30)
		check(t, err)
		page, err := scan.ByKey(t.Context(), e, scan.KeyQuery{Slots: cluster.AllSlots(),
			Query: storage.Query{Reverse: variant, Limit: 12, Bytes: 1 << 30}})
		check(t, err)
		tagged, more, err := e.Select(gapSlot, storage.Query{KeysOnly: variant, Limit: 3,
			Bytes: 1 << 30, Range: storage.PrefixRange([]byte("{q}"))})
		check(t, err)
		all = append(all, found, page, tagged, more)
	}
	return append(all, many, bulkAnswers(t, e, keys[len(keys)-2:]))
}

// bulkAnswers returns a count of the tag. What the cache adds to a list must be what ordinary reads
// return, which answers has made before.
func bulkAnswers(t *testing.T, e *Engine, keys []storage.Key) storage.Tally {
	t.Helper()
	q := storage.Query{Range: storage.PrefixRange([]byte("{q}")), Limit: 99, Bytes: 1 << 30}
	count, err := e.Tally(storage.TallyQuery{Range: q.Range, Shard: gapSlot.Shard(),
		Mask: 1 << (gapSlot % cluster.SlotsPerShard), Limit: q.Limit})
	check(t, err)
	var names, values storage.List
	ended := e.AppendKeys(&names, q, 0, 0)
	page, _, err := e.Select(gapSlot, q)
	check(t, err)
	if names.Len() > len(page) || ended && names.Len() < len(page) {
		t.Fatalf("the cache lists %d keys of %d; that is all: %v", names.Len(), len(page), ended)
	}
	for i := range names.Len() {
		if !bytes.Equal(names.At(i), page[i].Key) {
			t.Fatalf("the cache lists %q in place of %q", names.At(i), page[i].Key)
		}
	}
	last, lacking := e.AppendValues(&values, keys, 0)
	entries, err := e.GetMany(keys, 1<<30)
	check(t, err)
	for i, en := range entries {
		if lacking == 0 && (en.Tombstone || en.LSN > last || !bytes.Equal(values.At(i), en.Value)) {
			t.Fatalf("the cache has %q up to LSN %d in place of %+v", values.At(i), last, en)
		}
	}
	return count
}

// However its data changes, an engine answers the same with a cache of any size as without one.
func TestCacheChangesNoAnswer(t *testing.T) {
	keys, old := append(numbered("key%d", 0, 20), numbered("{q}%d", 0, 5)...), script{seed: 1, keys: 20}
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
		"purge": func(t *testing.T, e *Engine) {
			commitKeys(t, e, true, keys[:22]...)
			answers(t, e, keys)
			check(t, e.Purge(e.Base().LSN, 0))
		},
		"expiry": func(t *testing.T, e *Engine) {
			commitRecords(t, e, record.Record{Slot: slot, Key: []byte(keys[0]), ExpiresAt: 5})
			answers(t, e, keys)
			commitKeys(t, e, true, keys[0])
		},
		"dropped slots": func(t *testing.T, e *Engine) {
			check(t, e.DropSlots(cluster.AllSlots()))
		},
		"emptied shard": func(t *testing.T, e *Engine) {
			commitRecords(t, e,
				record.NewMark(slot.Shard(), cluster.GroupID{1}, cluster.GroupID{2}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := map[string][]any{}
			for size, bytes := range cacheSizes {
				o := Options{Cache: cache.NewBudget(bytes)}
				o.Hooks.Step = func(step string) error {
					if step == "leftovers: remove" {
						return fmt.Errorf("no %s", step) // that would clear the cache
					}
					return nil
				}
				e := openTest(t, o)
				old.fill(t, e, stepsHistory(t, 1), stepsOld-1)
				commitKeys(t, e, false, keys[0], keys[21], keys[23])
				got[size] = slices.Concat(answers(t, e, keys), answers(t, e, keys))
				if size == "large" && e.entries.Bytes() == 0 {
					t.Fatal("nothing is in the cache")
				}
				change(t, e)
				got[size] = slices.Concat(got[size], answers(t, e, keys), answers(t, e, keys))
			}
			for size := range cacheSizes {
				for i, want := range got["off"] {
					if !reflect.DeepEqual(got[size][i], want) {
						t.Fatalf("%s cache, answer %d: got %+v, want %+v", size, i, got[size][i], want)
					}
				}
			}
		})
	}
}

// What was read once is answered, with its later changes, while the database takes nothing.
func TestCachedReadsDoNotWaitForTheDatabase(t *testing.T) {
	o := Options{Cache: cache.NewBudget(0)}
	var stuck atomic.Bool
	free := make(chan struct{})
	defer close(free)
	o.Hooks.Step = func(step string) error {
		if step == "store" && stuck.Load() {
			<-free
		}
		return nil
	}
	e := openTest(t, o)
	commitKeys(t, e, false, "{q}", "{q}1", "{q}2", "m/", "m/1")
	list := func(prefix string) (keys []string) {
		q := storage.Query{Range: storage.PrefixRange([]byte(prefix)), Limit: 9, Bytes: 1 << 20}
		var page scan.KeyPage
		var err error
		if prefix == "{q}" {
			page.Entries, _, err = e.Select(gapSlot, q)
		} else {
			page, err = scan.ByKey(t.Context(), e, scan.KeyQuery{Slots: cluster.AllSlots(), Query: q})
		}
		check(t, err)
		for _, en := range page.Entries {
			keys = append(keys, string(en.Key))
		}
		return keys
	}
	list("{q}")
	list("m/")
	stuck.Store(true)
	committed := make(chan struct{})
	e.OnCommit(func(cluster.LSN, error) { close(committed) })
	var recs []record.Record
	for key, dies := range map[string]bool{"{q}1": true, "{q}3": false, "m/0": false, "m/1": true} {
		recs = append(recs,
			record.Record{Slot: cluster.KeySlot([]byte(key)), Key: []byte(key), Tombstone: dies})
	}
	check(t, applyEntry(e, e.Base().LSN+1, recs))
	<-committed
	var got []string
	if !wait.Start(func() error {
		got = append(list("{q}"), list("m/")...)
		return nil
	}).Ends(time.Minute) {
		t.Fatal("a scan waits for the database")
	}
	if want := []string{"{q}", "{q}2", "{q}3", "m/", "m/0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A scan of keys takes the LSN of a long entry from its label. So it works while the value cannot
// be read.
func TestKeysOnlyReadsNoLongValue(t *testing.T) {
	e := openTest(t, Options{})
	r := record.Record{Slot: gapSlot, Key: []byte("{q}"), Value: bytes.Repeat([]byte("long"), 1000)}
	commitRecords(t, e, r)
	logs, _ := filepath.Glob(filepath.Join(e.cur.Load().dir, "*.vlog"))
	for _, path := range logs {
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		check(t, err)
		_, err = f.WriteAt([]byte("x"), 2000)
		check(t, errors.Join(err, f.Close()))
	}
	q := storage.Query{KeysOnly: true, Limit: 1, Bytes: 1}
	if got, _, err := e.Select(gapSlot, q); err != nil || len(got) != 1 || got[0].LSN != 1 {
		t.Errorf("got %+v, %v; want the entry of LSN 1", got, err)
	}
	if _, _, err := e.Get(gapSlot, r.Key, nil); !errors.Is(err, storage.ErrDamaged) {
		t.Errorf("the value: got %v, want damage", err)
	}
}

// The state cache holds no receipts and cutoffs, so it cannot tell that one is absent.
func TestSightOfACutoffKeepsTheCounts(t *testing.T) {
	e := openTest(t, Options{})
	commitRecords(t, e, record.NewCutoff(gapSlot, 1))
	commitRecords(t, e, record.NewCutoff(gapSlot, 2))
	if got := e.Stats().Hidden; got != 1 {
		t.Errorf("got %d hidden entries, want 1", got)
	}
}

// A long page fills the cache when it is read again. A single pass over the data does not.
func TestLongPageIsCachedWhenItRepeats(t *testing.T) {
	names := numbered("{q}%04d", 0, 1000)
	var keys []storage.Key
	for _, name := range names {
		keys = append(keys, storage.Key{Slot: gapSlot, Key: []byte(name)})
	}
	for name, read := range map[string]func(*Engine) ([]storage.Entry, error){
		"keys": func(e *Engine) ([]storage.Entry, error) { return e.GetMany(keys, 1<<20) },
		"scan": func(e *Engine) ([]storage.Entry, error) {
			page, _, err := e.Scan(gapSlot, []byte("{q}"), nil, len(keys), 1<<20)
			return page, err
		},
	} {
		e := openTest(t, Options{Cache: cache.NewBudget(0)})
		setAll(t, e, names, "value")
		for turn := range 3 {
			if turn == 2 { // only the cache has the keys now
				all := func([]byte) bool { return true }
				check(t, e.do(func(c *content) error { return c.drop(gapSlot.Shard(), all) }))
			}
			page, err := read(e)
			if check(t, err); len(page) != len(keys) || string(page[len(keys)-1].Value) != "value" {
				t.Fatalf("%s, turn %d: got %d entries, or a wrong one", name, turn, len(page))
			}
			if cached := e.entries.Bytes() > 0; cached != (turn > 0) {
				t.Errorf("%s, turn %d: got cached = %v", name, turn, cached)
			}
		}
	}
}

// A load reads and writes each key once. The cache takes only its share of that, also if
// one batch is larger.
func TestLoadDoesNotFillTheCache(t *testing.T) {
	const batch, budget = 1000, 1 << 20
	for name, before := range map[string]func(*Engine, []storage.Key) error{
		"the range was read": func(e *Engine, _ []storage.Key) error {
			_, _, err := e.Scan(gapSlot, []byte("{q}"), nil, 1, 1<<20)
			return err
		},
		"each read ends with the same key": func(e *Engine, keys []storage.Key) error {
			_, err := e.GetMany(append(keys, storage.Key{Slot: gapSlot, Key: []byte("{q}")}), 1<<20)
			return err
		},
		"the write looks at its keys": func(e *Engine, keys []storage.Key) error {
			e.Lock(gapSlot.Shard())
			defer e.Unlock(gapSlot.Shard())
			for _, k := range keys {
				e.Current(k.Slot, k.Key)
			}
			return nil
		},
	} {
		e := openTest(t, Options{Cache: cache.NewBudget(budget)})
		e.known.Clear() // as after a start
		for first := 0; first < 4*batch; first += batch {
			var keys []storage.Key
			var recs []record.Record
			for i := range batch {
				key := fmt.Appendf(nil, "{q}%04d", first+i)
				keys = append(keys, storage.Key{Slot: gapSlot, Key: key})
				recs = append(recs, record.Record{Slot: gapSlot, Key: key, Value: make([]byte, 200)})
			}
			check(t, before(e, keys))
			commitRecords(t, e, recs...)
		}
		if got := e.entries.Bytes(); got > budget/7 {
			t.Errorf("%s: the cache has %d bytes", name, got)
		}
	}
}
