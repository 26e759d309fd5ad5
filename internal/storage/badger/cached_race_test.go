//go:build heavy

package badger

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// A wheel is a history in which the LSN alone says what each key holds. It has two ranges of
// wheelKeys keys, of which only the first is in one slot. In each, the log entry n sets the key
// n%wheelKeys, and deletes the one that was set wheelLife entries before.
const wheelKeys, wheelLife = 10, 5

var wheelRanges = [...]string{"{q}", "m/"}

func wheelKey(prefix string, i int) storage.Key {
	key := fmt.Appendf(nil, "%s%02d", prefix, i)
	if i == wheelKeys-2 {
		key = append(key, strings.Repeat("x", 1024)...) // too long for the cache
	}
	return storage.Key{Slot: cluster.KeySlot(key), Key: key}
}

// wheelValue is mostly short. Some values have a label, and some are too long for the cache.
func wheelValue(n int) []byte {
	return bytes.Repeat([]byte{byte(n)}, [...]int{0, 1, 9, 1500, 20, 9, 4500}[n%7])
}

// wheelLSN returns the LSN of the entry that the key i holds after the log entry n, or 0.
func wheelLSN(i, n int) cluster.LSN {
	if age := (n + wheelKeys - i) % wheelKeys; age < wheelLife && age < n {
		return cluster.LSN(n - age)
	}
	return 0
}

// turnWheel applies the log entry n, after it has looked at the keys as a node does.
func turnWheel(t *testing.T, e *Engine, n int) {
	var recs []record.Record
	for _, prefix := range wheelRanges {
		k, old := wheelKey(prefix, n%wheelKeys), wheelKey(prefix, (n+wheelKeys-wheelLife)%wheelKeys)
		recs = append(recs, record.Record{Slot: k.Slot, Key: k.Key, Value: wheelValue(n)},
			record.Record{Slot: old.Slot, Key: old.Key, Tombstone: true})
	}
	for _, s := range shardsOf(recs) {
		e.Lock(s)
		defer e.Unlock(s)
	}
	for _, r := range recs {
		lives := r.Tombstone && n > wheelLife
		if n%2 == 0 {
			if e.Sight(r.Slot, r.Key) && !lives {
				t.Errorf("before LSN %d, Sight finds %.9s", n, r.Key)
			}
		} else if en, ok := e.Current(r.Slot, r.Key); (ok && !en.Tombstone) != lives {
			t.Errorf("before LSN %d, Current of %.9s: got LSN %d, %t", n, r.Key, en.LSN, ok)
		}
	}
	if err := e.Apply(cluster.LSN(n), recs); err != nil {
		t.Error(err)
	}
}

// readWheel makes one random read. It must show a moment between its start and its end.
func readWheel(t *testing.T, e *Engine, r *rand.Rand) error {
	kind := []string{"Get", "GetMany", "Lookup", "Select", "Keys"}[r.IntN(5)]
	prefix, from, variant := wheelRanges[r.IntN(2)], r.IntN(wheelKeys), r.IntN(2) == 0
	to := from + 1 + r.IntN(wheelKeys-from)
	if kind == "Get" {
		to = from + 1
	} else if kind == "Select" {
		prefix = wheelRanges[0]
	}
	var keys []storage.Key
	for i := from; i < to; i++ {
		keys = append(keys, wheelKey(prefix, i))
	}
	q := storage.Query{Reverse: r.IntN(2) == 0, Limit: wheelKeys, Bytes: 1 << 20,
		KeysOnly: variant && (kind == "Lookup" || kind == "Select") || kind == "Keys",
		Range:    storage.PrefixRange([]byte(prefix)).Between(keys[0].Key, wheelKey(prefix, to).Key)}

	var got []storage.Entry
	var err error
	began := int(e.Base().LSN)
	switch kind {
	case "Get":
		en, ok, failed := e.Get(keys[0].Slot, keys[0].Key, nil)
		en.Key, en.Tombstone = keys[0].Key, en.Tombstone || !ok
		got, err = append(got, en), failed
	case "GetMany":
		got, err = e.GetMany(keys, q.Bytes)
		for i := range got {
			got[i].Key = keys[i].Key
		}
	case "Lookup":
		got, _, err = e.Lookup(keys, q.KeysOnly, q.Bytes)
	case "Select":
		got, _, err = e.Select(keys[0].Slot, q)
	case "Keys":
		err = e.Keys(t.Context(), q.Range, q.Reverse, func(key []byte) bool {
			got = append(got, storage.Entry{Key: bytes.Clone(key), LSN: 1})
			runtime.Gosched() // so that runs are committed during a fill
			return true
		})
	}
	ended := int(e.Base().LSN)
	if err != nil {
		return err
	}

	lsns := make([]cluster.LSN, len(keys))
	for _, en := range slices.DeleteFunc(got, func(en storage.Entry) bool { return en.Tombstone }) {
		i := slices.IndexFunc(keys, func(k storage.Key) bool { return bytes.Equal(k.Key, en.Key) })
		if i < 0 || lsns[i] != 0 || !q.KeysOnly && !bytes.Equal(en.Value, wheelValue(int(en.LSN))) {
			return fmt.Errorf("%s: %.9s of LSN %d is wrong, or comes twice", kind, en.Key, en.LSN)
		}
		lsns[i] = en.LSN
	}
	// Keys promises no single moment, so there each key may have its own.
	fitted := make([]bool, len(keys))
	for n := began; n <= ended; n++ {
		for i, lsn := range lsns {
			if want := wheelLSN(from+i, n); kind != "Keys" {
				fitted[i] = lsn == want
			} else if lsn == min(want, 1) {
				fitted[i] = true
			}
		}
		if !slices.Contains(fitted, false) {
			return nil
		}
	}
	return fmt.Errorf("%s from %s%02d on: the LSNs %v are of no moment from %d to %d",
		kind, prefix, from, lsns, began, ended)
}

// Reads fill the cache while runs are committed, stored and purged.
func TestConcurrentReadsAreFreshAndOfOneMoment(t *testing.T) {
	for name, size := range map[string]int64{"tiny": 4 << 10, "large": 0} {
		t.Run(name, func(t *testing.T) {
			e := openTest(t, Options{Cache: cache.NewBudget(size)})
			awaitIndex(t, e)
			var wg sync.WaitGroup
			var done atomic.Bool
			for seed := range uint64(4) {
				wg.Go(func() {
					for r := rand.New(rand.NewPCG(seed, 0)); !done.Load(); runtime.Gosched() {
						if err := readWheel(t, e, r); err != nil {
							t.Error(err)
							return
						}
					}
				})
			}
			committed := make(chan struct{}, 1)
			e.OnCommit(func(cluster.LSN, error) { signal(committed) })
			for n, last := 1, testkit.BySize(120, 500, 3000); n <= last && !t.Failed(); n++ {
				turnWheel(t, e, n)
				for int(e.Base().LSN) < n-n%2 && e.Fault() == nil { // one entry may be ahead
					<-committed
				}
				if n%3 == 0 {
					e.entries.Clear() // or a large cache would soon need no more fills
				}
				if n%30 == 0 {
					wg.Go(func() {
						if err := e.Purge(cluster.LSN(n), 0); err != nil {
							t.Error(err)
						}
					})
				}
			}
			done.Store(true)
			wg.Wait()
			check(t, e.Flush(t.Context()))
			check(t, e.cur.Load().scrubShard(gapSlot.Shard()))
			if got := e.Stats().Entries; got != 2*wheelLife {
				t.Errorf("got %d entries, want %d", got, 2*wheelLife)
			}
		})
	}
}

// The database may store a run after a read has taken some of its keys from the cache. Concurrent
// readers seldom meet that moment.
func TestReadNoticesThatTheDatabaseIsAhead(t *testing.T) {
	e := openTest(t, Options{Cache: cache.NewBudget(0)})
	commitKeys(t, e, false, "m/00", "m/01")
	keys := []storage.Key{wheelKey("m/", 0), wheelKey("m/", 1)}
	_, err := e.GetMany(keys[:1], 1)
	check(t, err)
	r := reading{e: e, c: e.cur.Load(), keys: keys, want: cache.Value, out: make([]storage.Entry, 2)}
	head := r.fromCache()
	commitKeys(t, e, false, "m/00", "m/01")
	if len(r.missing) != 1 || r.fromMemory(head) {
		t.Errorf("the read takes the keys %v from a later moment than the others", r.missing)
	}
}
