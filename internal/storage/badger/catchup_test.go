//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// heldWriter returns an engine whose database takes nothing until release is called.
func heldWriter(t *testing.T) (e *Engine, release func()) {
	var held atomic.Bool
	resume := make(chan struct{})
	o := Options{Dir: t.TempDir(), MinFree: -1}
	o.Hooks.Step = func(step string) error {
		if step == "store" && held.Load() {
			<-resume
		}
		return nil
	}
	e = openAt(t, o)
	held.Store(true)
	return e, func() { close(resume) }
}

func valueAt(key string, lsn cluster.LSN) record.Record {
	k := []byte(key)
	return record.Record{Slot: cluster.KeySlot(k), Key: k, Value: fmt.Append(nil, lsn)}
}

// Reads show what is committed, and nothing later, while the database is behind. Neither they nor
// the status wait for it.
func TestReadsWhileTheDatabaseIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, release := heldWriter(t)
		for _, lsn := range []cluster.LSN{1, 2, 4} { // the last one waits for number 3
			check(t, applyEntry(e, lsn, []record.Record{valueAt("k", lsn)}))
			time.Sleep(10 * time.Millisecond)
		}
		k := valueAt("k", 2)
		got, _, err := e.Get(k.Slot, k.Key, nil)
		many, manyErr := e.GetMany([]storage.Key{{Slot: k.Slot, Key: k.Key}}, 100)
		check(t, errors.Join(err, manyErr))
		if string(got.Value) != "2" || string(many[0].Value) != "2" || e.Base().LSN != 2 {
			t.Errorf("Get has %q and GetMany %q, at %d", got.Value, many[0].Value, e.Base().LSN)
		}
		e.Stats()
		if list, _, err := e.Scan(k.Slot, nil, nil, 10, 100); len(list) != 1 || list[0].LSN != 2 {
			t.Errorf("the scan has %v: %v", list, err)
		}
		if keys := indexed(t, e, storage.Range{}, false, -1); !slices.Equal(keys, []string{"k"}) {
			t.Errorf("the index has %q", keys)
		}
		release()
		check(t, e.Close())
	})
}

// A database that takes nothing holds up commits, so that its backlog stays small.
func TestCommitsWaitForADatabaseThatIsFarBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, release := heldWriter(t)
		var committed atomic.Uint64
		e.OnCommit(func(lsn cluster.LSN, _ error) { committed.Store(uint64(lsn)) })
		r := valueAt("k", 0)
		r.Value = make([]byte, 1<<20)
		for lsn := range cluster.LSN(10) {
			check(t, applyEntry(e, lsn+1, []record.Record{r}))
		}
		if time.Sleep(time.Minute); committed.Load() > 8 {
			t.Errorf("%d entries are committed", committed.Load())
		}
		release()
		check(t, e.Flush(t.Context()))
		check(t, e.Close())
	})
}

// Each entry writes the same value to all keys. Readers never see two values, nor an older one than
// was committed.
func TestReadersSeeWholeEntries(t *testing.T) {
	t.Parallel()
	e := openAt(t, Options{Dir: t.TempDir(), MinFree: -1})
	defer e.Close()
	var keys []storage.Key
	for i := range 40 {
		r := valueAt(fmt.Sprint("k", i), 0)
		keys = append(keys, storage.Key{Slot: r.Slot, Key: r.Key})
	}
	var over atomic.Bool
	var readers sync.WaitGroup
	readers.Go(func() {
		for !over.Load() {
			e.Count(keys[0].Slot) // makes the database catch up at any moment
			list, _, err := e.Scan(keys[0].Slot, nil, nil, 1, 100)
			if base := e.Base().LSN; err != nil || len(list) > 0 && list[0].LSN > base {
				t.Errorf("the base is at %d, and a scan has %v: %v", base, list, err)
				return
			}
			runtime.Gosched()
		}
	})
	readers.Go(func() {
		for !over.Load() && !t.Failed() {
			floor := e.Base().LSN
			all, err := e.GetMany(keys, 1<<20)
			differs := func(en storage.Entry) bool { return en.LSN != all[0].LSN }
			if err != nil || all[0].LSN < floor || slices.ContainsFunc(all, differs) {
				t.Errorf("after %d, GetMany has %v: %v", floor, all, err)
			} else if one, _, err := e.Get(keys[0].Slot, keys[0].Key, nil); one.LSN < all[0].LSN {
				t.Errorf("after %d, Get has %d: %v", all[0].LSN, one.LSN, err)
			}
		}
	})
	defer readers.Wait()
	defer over.Store(true)
	for lsn := cluster.LSN(1); lsn <= 1000; lsn++ {
		var recs []record.Record
		for _, k := range keys {
			recs = append(recs, valueAt(string(k.Key), lsn))
		}
		check(t, applyEntry(e, lsn, recs))
		for e.Base().LSN+2 < lsn {
			runtime.Gosched()
		}
	}
}

var waitsInGetMany = regexp.MustCompile(`\[sync\.\w*Mutex\.\w*Lock.*\n(.+\n)*.*\.GetMany\(`)

// GetMany has found its first key among the pending changes. Before it reads the last one from the
// database, a later entry with both keys is stored.
func TestGetManyIsOvertaken(t *testing.T) {
	e, release := heldWriter(t)
	defer e.Close()
	var keys []storage.Key
	for _, key := range []string{"a", "b", "c"} {
		keys = append(keys, storage.Key{Slot: cluster.KeySlot([]byte(key)), Key: []byte(key)})
	}
	write := func(lsn cluster.LSN) {
		check(t, applyEntry(e, lsn, []record.Record{valueAt("a", lsn), valueAt("c", lsn)}))
	}
	for write(1); e.Base().LSN < 1; {
		runtime.Gosched()
	}
	middle := &e.shards[keys[1].Slot.Shard()].pends.mu
	middle.Lock()
	var reader sync.WaitGroup
	reader.Go(func() {
		if got, err := e.GetMany(keys, 100); err != nil || got[0].LSN != got[2].LSN {
			t.Errorf("GetMany has %v: %v", got, err)
		}
	})
	for stacks := make([]byte, 1<<20); ; runtime.Gosched() { // a bubble cannot wait for a lock
		if waitsInGetMany.Match(stacks[:runtime.Stack(stacks, true)]) {
			break
		}
	}
	write(2)
	release()
	check(t, e.Flush(t.Context()))
	middle.Unlock()
	reader.Wait()
}

// The database fails to take a committed run. Reads must not go back to what it has.
func TestNoStaleReadAfterTheDatabaseHasFailed(t *testing.T) {
	var broken atomic.Bool
	o := Options{Dir: t.TempDir(), MinFree: -1}
	o.Hooks.Step = func(step string) error {
		if step == "store" && broken.Load() {
			return errFaulty
		}
		return nil
	}
	e := openAt(t, o)
	defer e.Close()
	for lsn := cluster.LSN(1); lsn <= 3; lsn++ {
		broken.Store(lsn > 1)
		_ = applyEntry(e, lsn, []record.Record{valueAt("k", lsn)}) // the last one is refused
		_ = e.Flush(t.Context())
	}
	k := valueAt("k", 0)
	if got, _, err := e.Get(k.Slot, k.Key, nil); err == nil && got.LSN != 2 {
		t.Errorf("Get has %q, and the base is at %d", got.Value, e.Base().LSN)
	}
}

// While the database or a flush hangs, commits stand still. By that the node notices it.
func TestCommitsWaitForWhatHangs(t *testing.T) {
	for _, hangs := range []string{"store", "flushed"} {
		synctest.Test(t, func(t *testing.T) {
			var held atomic.Bool
			resume := make(chan struct{})
			o := Options{Dir: t.TempDir(), MinFree: -1}
			o.Hooks.Step = func(step string) error {
				if step == hangs && held.Load() {
					<-resume
				}
				return nil
			}
			e := openAt(t, o)
			held.Store(true)
			for lsn := cluster.LSN(1); lsn <= 2; lsn++ {
				check(t, applyEntry(e, lsn, []record.Record{valueAt("k", lsn)}))
				time.Sleep(map[string]time.Duration{"store": 2 * safeAfter,
					"flushed": safeAfter + securingOverdueAfter + time.Second}[hangs])
			}
			if lsn := e.Base().LSN; lsn != 1 {
				t.Errorf("%s hangs, and the base is at %d", hangs, lsn)
			}
			close(resume)
			check(t, errors.Join(e.Flush(t.Context()), e.Close()))
		})
	}
}
