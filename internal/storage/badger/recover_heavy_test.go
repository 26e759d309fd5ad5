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
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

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
