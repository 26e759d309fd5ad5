//go:build heavy

package badger

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/journal"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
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

// Badger compacts what was written after the safe position, and then the process is killed.
func TestCompactionsKeepTheSafeState(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		o := beforePowerLoss(t)
		o.Hooks.Badger = func(o badger.Options) badger.Options {
			return smallSizes(o).WithMemTableSize(1 << 20).WithNumLevelZeroTables(1)
		}
		e, s, lsn := openAt(t, o), script{seed: 1, keys: 100, long: true}, cluster.LSN(0)
		defer e.Close()
		for _, pause := range []time.Duration{2 * safeAfter, safeAfter / 4} {
			before := e.cur.Load().monitor.Compactions()
			for range 4000 {
				lsn++
				check(t, errors.Join(s.apply(e, lsn), e.Flush(t.Context())))
			}
			if sleepAndSettle(pause); e.cur.Load().monitor.Compactions() == before {
				t.Fatal("Badger has not compacted")
			}
		}
		o.Dir = copyOf(t, o.Dir)
		checkState(t, openTest(t, o), s.model().at(lsn), s.keys)
	})
}

// Many long values are deleted, and then the process is killed. The disk has no space for a copy of
// them.
func TestRecoveryCopiesNothingThatWasDeleted(t *testing.T) {
	testkit.Slow(t)
	for _, dropped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var dropping atomic.Bool
			o, killed := beforePowerLoss(t), ""
			dir := o.Dir
			o.JournalBytes, o.Hooks.Step = -1, func(step string) error {
				if step == "flushed" && dropping.Swap(false) {
					killed = copyOf(t, dir)
				}
				return nil
			}
			e, lsn := openAt(t, o), cluster.LSN(0)
			for i := range 48 {
				put(t, e, &lsn, fmt.Sprint("k", i), 1<<20)
			}
			if sleepAndSettle(2 * safeAfter); dropped {
				dropping.Store(true)
				check(t, e.DropSlots(cluster.AllSlots()))
			} else {
				for i := range 48 {
					put(t, e, &lsn, fmt.Sprint("k", i), 0)
				}
				killed = copyOf(t, dir)
			}
			check(t, e.Close())
			o.Dir = killed
			before := valueBytes(t, killed)
			if openTest(t, o); valueBytes(t, killed) > before+2*safeBytes {
				t.Errorf("dropped: %v; the value logs have grown from %d to %d bytes",
					dropped, before, valueBytes(t, killed))
			}
		})
	}
}

func valueBytes(t *testing.T, dir string) (sum int64) {
	for _, path := range files(t, dir, "*.vlog") {
		info, err := os.Stat(path)
		check(t, err)
		sum += datadir.TakenBytes(info)
	}
	return sum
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

// Short values would put many more changes between two safe positions, and a recovery looks up
// each.
func TestManyShortChangesBecomeSafeAtOnce(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		e := openTest(t, beforePowerLoss(t))
		before := e.cur.Load().safeSeq()
		recs := make([]record.Record, safeBytes/changeBytes)
		for i := range recs {
			k := fmt.Append(nil, i)
			recs[i] = record.Record{Slot: cluster.KeySlot(k), Key: k}
		}
		check(t, errors.Join(applyEntry(e, 1, recs), e.Flush(t.Context())))
		if time.Sleep(safeAfter / 20); e.cur.Load().safeSeq() == before {
			t.Error("the safe position has not moved")
		}
	})
}
