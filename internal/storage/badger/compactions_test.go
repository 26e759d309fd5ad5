//go:build heavy

package badger

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// heldCompaction holds up the first compaction of a database until resume is closed.
type heldCompaction struct {
	badger.Logger
	held   atomic.Bool
	first  chan int // the number of its compactor
	resume chan struct{}
	merged chan struct{} // newer tables of level 0 were merged meanwhile
}

func (l *heldCompaction) Debugf(f string, args ...any) {
	if f == guard.MsgAdded && l.held.CompareAndSwap(false, true) {
		l.first <- args[0].(int)
		<-l.resume
	}
	l.Logger.Debugf(f, args...)
	if f == guard.MsgDone && args[0].(int) == 0 && args[1].(int) == 0 {
		select {
		case l.merged <- struct{}{}:
		default:
		}
	}
}

// While Badger moves the oldest tables of level 0 down, it may merge newer ones within that level.
// If it discarded the mark of a deletion there, the deleted key would be back later.
func TestDeletedKeyStaysAway(t *testing.T) {
	testkit.Slow(t)
	// Badger merges no tables that are younger than ten seconds, by the times of their files.
	later := time.Now().Add(time.Hour)
	for tries := range 40 {
		merged := false
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(later))
			merged = deletedKeyStaysAway(t)
		})
		if merged {
			return
		}
		t.Logf("try %d: the newer tables were not merged beside the first compaction", tries)
	}
	t.Error("they never were")
}

// deletedKeyStaysAway returns false if the compactors did not work as they have to for this test.
// The first compaction may be that of the compactor that merges level 0, or take so many tables
// that too few are left.
func deletedKeyStaysAway(t *testing.T) bool {
	l := &heldCompaction{
		first: make(chan int, 1), resume: make(chan struct{}), merged: make(chan struct{}, 1),
	}
	o := Options{Dir: t.TempDir(), MinFree: -1}
	o.Hooks.Badger = func(o badger.Options) badger.Options {
		l.Logger = o.Logger
		return o.WithMemTableSize(2 << 20).WithNumLevelZeroTables(4).WithLogger(l)
	}
	e, lsn, key := openAt(t, o), cluster.LSN(0), []byte("victim")
	fill := func(tables int) {
		for len(e.cur.Load().db.Tables()) < tables {
			lsn = bulk(t, e, lsn, 100)
			synctest.Wait() // for the table of a memtable that is full
		}
	}
	put(t, e, &lsn, "victim", 100)
	fill(4)
	if <-l.first == 0 {
		close(l.resume)
		check(t, e.Close())
		return false
	}
	put(t, e, &lsn, "victim", 0)
	check(t, e.Purge(lsn, 0))
	for range 100 { // until Badger may discard what was replaced
		put(t, e, &lsn, "other", 10)
	}
	fill(8)
	merged := false
	select {
	case <-l.merged:
		merged = true
	case <-time.After(30 * time.Second):
	}
	close(l.resume)
	if _, ok, _ := e.Get(cluster.KeySlot(key), key, nil); ok {
		t.Error("the deleted key is back")
	}
	check(t, e.Close())
	o.Hooks.Badger = nil
	e, err := openCheap(t.Context(), o)
	if err != nil {
		t.Fatalf("open again: %v", err)
	}
	check(t, e.Close())
	return merged
}
