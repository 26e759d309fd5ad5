//go:build heavy

package badger

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/vlog"
	"github.com/hessonite/kv/internal/storage/record"
)

// flipBit changes a file in place, so that an open store sees it.
func flipBit(t *testing.T, path string, at int) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	check(t, err)
	defer f.Close()
	b := []byte{0}
	_, err = f.ReadAt(b, int64(at))
	check(t, err)
	_, err = f.WriteAt([]byte{b[0] ^ 8}, int64(at))
	check(t, err)
}

func wantDamage(t *testing.T, err error, names string) {
	t.Helper()
	if !errors.Is(err, storage.ErrDamaged) || !strings.Contains(err.Error(), names) {
		t.Errorf("got %v, want damage that names %s", err, names)
	}
}

func valueOfKey(e *Engine, key string) (string, error) {
	en, _, err := e.Get(cluster.KeySlot([]byte(key)), []byte(key), nil)
	return string(en.Value), err
}

// withBadTable returns an open store whose first scrub is over. A bit of the value of k has flipped.
func withBadTable(t *testing.T, member, summed bool) *Engine {
	o := Options{Dir: t.TempDir(), MinFree: -1, Member: member}
	e := openAt(t, o)
	if summed {
		e.AllowChecksums()
	}
	put(t, e, new(cluster.LSN), "k", 6)
	check(t, e.Close())
	e = openTest(t, o)
	time.Sleep(2 * scrubAfter)
	table := files(t, o.Dir, "*.sst")[0]
	b, err := os.ReadFile(table)
	check(t, err)
	flipBit(t, table, bytes.Index(b, []byte("vvvvvv")))
	return e
}

func captureOfKey(t *testing.T, e *Engine, key string) error {
	p, err := e.Capture(cluster.KeySlot([]byte(key)).Shard(), storage.CaptureRequest{})
	check(t, err)
	defer p.Close()
	_, err = p.Next()
	return err
}

// compactOnce returns when a compaction has merged the tables.
func compactOnce(e *Engine) {
	for c := e.cur.Load(); c.monitor.Compactions() == 0 && e.padMemtable(c) == nil; {
		time.Sleep(time.Second)
	}
}

// The entry needs no checksum of its own.
func TestMemberFindsAFlippedBitInATable(t *testing.T) {
	for _, by := range []string{"read", "capture", "scrub", "compaction"} {
		t.Run(by, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := withBadTable(t, true, false)
				switch by {
				case "read":
					_, err := valueOfKey(e, "k")
					wantDamage(t, err, ".sst")
				case "capture":
					wantDamage(t, captureOfKey(t, e, "k"), ".sst")
				case "scrub":
					time.Sleep(minScrubRest + scrubAfter)
				case "compaction":
					compactOnce(e)
					_ = e.Close() // it reports the fault
					refused(t, e.o, storage.ErrDamaged, datadir.TaintFile)
				}
				wantDamage(t, e.cur.Load().monitor.Err(), "")
			})
		})
	}
}

func TestOnlyCopyFailsAfterMergingABadTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := withBadTable(t, false, true)
		compactOnce(e)
		_, err := valueOfKey(e, "k")
		wantDamage(t, err, datadir.TaintFile)
		wantDamage(t, e.Fault(), datadir.TaintFile)
		_ = e.Close() // it reports the fault
		refused(t, e.o, storage.ErrDamaged, datadir.TaintFile, "kvctl repair")
		if got := repaired(t, e.o); got.Blocks != 0 || got.Corrected != 1 || got.Undone == 0 {
			t.Errorf("the repair reports %+v", got)
		}
		if got, err := valueOfKey(openTest(t, e.o), "k"); got != "vvvvvv" {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

// A recovery goes back to the old copy of a renewed value, and finds that damaged.
func TestUndoKeepsADamagedKeyDamaged(t *testing.T) {
	o := beforePowerLoss(t)
	e := openTest(t, o)
	put(t, e, new(cluster.LSN), "k", 5000)
	check(t, e.secure(e.cur.Load()))
	found := liveLong(t, e)
	check(t, e.do(func(c *content) error { return c.renewSome(found, latest) }))
	o.Dir = copyOf(t, o.Dir)
	flipBit(t, files(t, o.Dir, "*.vlog")[0], 1000)
	e = openTest(t, o)
	_, err := valueOfKey(e, "k")
	wantDamage(t, err, `"k"`)
	recounted(t, e)
}

func TestOnlyCopyMendsAFlippedBitInATable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := withBadTable(t, false, true)
		if got, err := valueOfKey(e, "k"); got != "vvvvvv" || e.Fault() != nil {
			t.Errorf("got %q, %v; the fault: %v", got, err, e.Fault())
		}
		wantDamage(t, e.Damage(), ".sst was corrected")
	})
}

// Without checksums, only the number of its log ties a long value to its key.
func TestNumberOfALostLogIsNotUsedAgain(t *testing.T) {
	for _, lost := range [][]string{{"*.vlog"}, {"*.vlog", vlog.LedgerName}} {
		o := beforePowerLoss(t)
		o.Member = true
		e, lsn := openTest(t, o), cluster.LSN(0)
		e.SetAlone(true)
		e.heedCopies(e.cur.Load())
		put(t, e, &lsn, "old", 5000)
		check(t, e.secure(e.cur.Load()))
		o.Dir = copyOf(t, o.Dir)
		for _, pattern := range lost {
			check(t, os.Remove(files(t, o.Dir, pattern)[0]))
		}
		e = openTest(t, o)
		put(t, e, &lsn, "new", 5000)
		_, err := valueOfKey(e, "old")
		wantDamage(t, err, `"old"`)
	}
}

// The index of expiries must not go on naming a damaged entry that was deleted.
func TestDamagedEntryWithAnExpiryIsDeleted(t *testing.T) {
	e, key := openTest(t, Options{Dir: t.TempDir(), MinFree: -1}), []byte("k")
	check(t, applyEntry(e, 1, []record.Record{
		{Slot: cluster.KeySlot(key), Key: key, Value: make([]byte, 5000), ExpiresAt: 5},
	}))
	check(t, e.Flush(t.Context()))
	flipBit(t, vlog.Path(storeDir(e), 1), 1000)
	e.clearCaches()
	put(t, e, new(cluster.LSN(1)), "k", 0)
	if due, _ := e.Due(10, 10); len(due) > 0 || e.Damage() != nil {
		t.Errorf("got %v as due, and the damage %v", due, e.Damage())
	}
	recounted(t, e)
}

func TestKilledOnAVolumeThatWasMountedAgain(t *testing.T) {
	o := beforePowerLoss(t)
	o.Hooks.VolumeID = func(string) string { return "first" }
	e := openTest(t, o)
	for volume, whole := range map[string]bool{"first": true, "": true, "second": false} {
		o.Dir, o.Hooks.VolumeID = copyOf(t, e.o.Dir), func(string) string { return volume }
		if got := openTest(t, o).StoreID() == e.StoreID(); got != whole {
			t.Errorf("on the volume %q, got the same identity: %v", volume, got)
		}
	}
}
