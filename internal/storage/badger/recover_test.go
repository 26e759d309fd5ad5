package badger

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/journal"
	"github.com/hessonite/kv/internal/testing/dircopy"
)

// sleepAndSettle sleeps in a bubble, and then lets the engine finish what is due. Otherwise a turn
// of the securer that is due at the same moment could make the test's next writes safe.
func sleepAndSettle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// The power takes the end of the journal, and leaves all that Badger has got.
func TestDatabaseAheadOfItsJournalIsUndone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, s := beforePowerLoss(t), script{seed: 1, keys: 50, long: true}
		e := openTest(t, o)
		s.fill(t, e, stepsHistory(t, 1), 30)
		sleepAndSettle(2 * safeAfter)
		var flushed journal.Position
		for lsn := cluster.LSN(31); lsn <= 90; lsn++ {
			if check(t, errors.Join(s.apply(e, lsn), e.Flush(t.Context()))); lsn == 40 {
				flushed = e.cur.Load().journal.Load().End()
			}
		}
		o = afterPowerLoss(o, copyOf(t, o.Dir))
		check(t, os.Truncate(files(t, o.Dir, "*.journal")[0], flushed.Offset))
		checkState(t, openTest(t, o), s.model().at(40), s.keys)
	})
}

// One old value is damaged, and the power takes all that Badger has got since the safe position.
// Only that value is lost.
func TestDamagedValueCostsNoLaterWrites(t *testing.T) {
	o := beforePowerLoss(t)
	o.Sync.Mode, o.Member = SyncAlways, true
	e, lsn := openAt(t, o), cluster.LSN(0)
	put(t, e, &lsn, "bad", 5000)
	check(t, e.Close())
	e = openTest(t, o)
	flushed := copyOf(t, o.Dir)
	for i := range 10 {
		put(t, e, &lsn, fmt.Sprint("k", i), 10)
	}
	o = afterPowerLoss(o, copyOf(t, o.Dir))
	log := files(t, o.Dir, "*.mem")[0]
	check(t, errors.Join(os.Remove(log), dircopy.File(files(t, flushed, "*.mem")[0], log)))
	edit(t, files(t, o.Dir, "*.vlog")[0], func(b []byte) []byte { b[2000]++; return b })
	e = openTest(t, o)
	if b := e.Base(); b.LSN != lsn || len(b.History.Reigns) > 0 || e.Stats().Entries != 10 ||
		e.Damage() == nil {
		t.Errorf("the base is %v, with %d entries; damage: %v", b, e.Stats().Entries, e.Damage())
	}
	checkIndexed(t, e)
}
