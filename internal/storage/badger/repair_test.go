//go:build heavy

package badger

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/repair"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func tryRepair(t *testing.T, o Options) (repair.Report, error) {
	return Repair(t.Context(), o.Dir, func(repair.Report) error { return nil }, secret(1))
}

func repaired(t *testing.T, o Options) repair.Report {
	t.Helper()
	report, err := tryRepair(t, o)
	check(t, err)
	return report
}

// layered is a closed store with four tables on level 0, so that a compaction is due. The second
// table overwrites a third of the keys of the first, and deletes another third.
type layered struct {
	Options
	want   map[string]string // "" for a deleted key
	second string            // the path of the second table
}

func newLayered(t *testing.T, o Options) layered {
	o.Dir, o.MinFree = t.TempDir(), -1
	l := layered{want: map[string]string{}}
	keys := numbered("key%04d", 0, 1500)
	first, second := strings.Repeat("1", 100), strings.Repeat("2", 100)
	e := openAt(t, o)
	setAll(t, e, keys, first)
	e = restarted(t, e, false)
	var changes []record.Record
	for i, key := range keys {
		l.want[key] = []string{first, second, ""}[i%3]
		if i%3 != 0 {
			changes = append(changes, record.Record{Slot: cluster.KeySlot([]byte(key)),
				Key: []byte(key), Value: []byte(l.want[key]), Tombstone: l.want[key] == ""})
		}
	}
	commitRecords(t, e, changes...)
	for range 2 {
		e = restarted(t, e, false)
		setAll(t, e, []string{"other"}, "value")
	}
	check(t, e.Close())
	l.Options, l.second = e.o, files(t, o.Dir, "*.sst")[1]
	return l
}

// zeroSector zeroes the sector in the middle of a file, or its last one.
func zeroSector(t *testing.T, path string, last bool) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	check(t, err)
	defer f.Close()
	info, err := f.Stat()
	check(t, err)
	at := (info.Size() / 2) &^ 4095
	if last {
		at = info.Size() - 4096
	}
	_, err = f.WriteAt(make([]byte, 4096), at)
	check(t, err)
}

// mergeDamage returns the open store, after a compaction has merged a zeroed sector.
func (l layered) mergeDamage(t *testing.T) *Engine {
	e := openToFail(t, l.Options)
	zeroSector(t, l.second, false)
	synctest.Sleep(firstCompaction)
	wantDamage(t, e.Fault(), datadir.TaintFile)
	return e
}

// wantSoundBlocks checks that a repaired store is missing only the keys of two blocks, and that
// its key index agrees.
func (l layered) wantSoundBlocks(t *testing.T, report repair.Report) {
	t.Helper()
	e := openTest(t, l.Options)
	var lost []string
	for _, key := range slices.Sorted(maps.Keys(l.want)) {
		got, err := valueOfKey(e, key)
		check(t, err)
		if got != "" && got != l.want[key] {
			t.Fatalf("%s has an outdated value: %.5s", key, got)
		}
		if got != l.want[key] {
			lost = append(lost, key)
		}
	}
	if report.Blocks != 2 || len(lost) == 0 || len(lost) > 2*4096/100 {
		t.Errorf("%d keys are lost with %d blocks", len(lost), report.Blocks)
	}
	for _, key := range lost {
		if !slices.Contains(report.Outdated, key) {
			t.Errorf("the report does not name %s", key)
		}
	}
	c := e.cur.Load()
	<-c.index.built
	if sound, err := e.checkIndex(c); !sound {
		t.Errorf("the key index does not match the data: %v", err)
	}
	shard := cluster.KeySlot([]byte(lost[0])).Shard()
	if got := e.Horizons()[shard]; got != e.Base().LSN {
		t.Errorf("a replica or a backup may continue from LSN %d, and keep a lost key", got)
	}
	recounted(t, e)
}

func TestRepairKeepsTheSoundBlocksOfAMergedTable(t *testing.T) {
	testkit.Slow(t)
	for name, o := range map[string]Options{"plain": {}, "encrypted": {Keys: keysOf(1)}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLayered(t, o)
				e := l.mergeDamage(t)
				for key := range l.want {
					if got, err := valueOfKey(e, key); err == nil {
						t.Fatalf("%s reads as %q", key, got)
					}
				}
				_ = e.Close() // it reports the fault
				refused(t, l.Options, storage.ErrDamaged, "kvctl repair")
				l.wantSoundBlocks(t, repaired(t, l.Options))
			})
		})
	}
}

func TestRepairOfATableThatWasNotMerged(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		l := newLayered(t, Options{})
		zeroSector(t, l.second, false)
		refused(t, l.Options, storage.ErrDamaged, "kvctl repair")
		before, declined := sums(t, l.Dir), errors.New("declined")
		_, err := Repair(t.Context(), l.Dir, func(repair.Report) error { return declined }, secret(1))
		if !errors.Is(err, declined) || !maps.Equal(before, sums(t, l.Dir)) {
			t.Errorf("got %v, or files have changed", err)
		}
		l.wantSoundBlocks(t, repaired(t, l.Options))
	})
}

// The process dies after the compaction has replaced its inputs, and before they are verified.
func TestOpenVerifiesTheInputsOfTheLastCompaction(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		l := newLayered(t, beforePowerLoss(t))
		_ = l.mergeDamage(t).Close() // it reports the fault
		check(t, datadir.ClearTaint(unflushed{}, filepath.Dir(l.second)))
		_, err := openCheap(t.Context(), l.Options)
		wantDamage(t, err, datadir.TaintFile)
		check(t, os.Remove(files(t, l.Dir, datadir.TaintFile)[0]))
		openTest(t, l.Options)
	})
}

func TestADeclinedRepairNotesAMergedTable(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		l := newLayered(t, beforePowerLoss(t))
		_ = l.mergeDamage(t).Close() // it reports the fault
		check(t, datadir.ClearTaint(unflushed{}, filepath.Dir(l.second)))
		declined := errors.New("declined")
		_, err := Repair(t.Context(), l.Dir, func(repair.Report) error { return declined })
		if !errors.Is(err, declined) || !datadir.IsTainted(filepath.Dir(l.second)) {
			t.Errorf("got %v, or the store is not tainted", err)
		}
	})
}

func TestOperatorAcceptsAMergedTable(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		l := newLayered(t, Options{})
		_ = l.mergeDamage(t).Close() // it reports the fault
		check(t, os.Remove(files(t, l.Dir, datadir.TaintFile)[0]))
		e := openTest(t, l.Options)
		if got, err := valueOfKey(e, "other"); got != "value" {
			t.Errorf("got %q, %v", got, err)
		}
		recounted(t, e)
		if exists(l.second) {
			t.Error("the inputs of the compaction still take space")
		}
	})
}

func TestRepairRefusesWhatItCannotMakeSafe(t *testing.T) {
	testkit.Slow(t)
	for hint, prepare := range map[string]func(*testing.T, layered){
		"which keys it had": func(t *testing.T, l layered) { zeroSector(t, l.second, true) },
		"missing or empty": func(t *testing.T, l layered) {
			_ = l.mergeDamage(t).Close() // it reports the fault
			check(t, os.Remove(files(t, l.Dir, "*.sst")[0]))
		},
		"an earlier release": func(t *testing.T, l layered) {
			check(t, datadir.CreateEmpty(unflushed{}, filepath.Dir(l.second), datadir.TaintFile))
		},
		"own record": func(t *testing.T, l layered) {
			edit(t, files(t, l.Dir, "*.sst")[3], func(b []byte) []byte {
				clear(b[:16]) // the only block has the last run
				return b
			})
		},
		"not the only copy": func(t *testing.T, l layered) {
			l.Member, l.Cluster = true, "c"
			check(t, openToFail(t, l.Options).Close())
			zeroSector(t, l.second, false)
		},
	} {
		t.Run(hint, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLayered(t, Options{})
				prepare(t, l)
				before := sums(t, l.Dir)
				_, err := tryRepair(t, l.Options)
				wantDamage(t, err, hint)
				if !maps.Equal(before, sums(t, l.Dir)) {
					t.Error("files have changed")
				}
			})
		})
	}
}

// A file that is cut short gives the same signal as a sector that the disk cannot read.
func TestUnreadableTableFailsTheWriter(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		o := newLayered(t, Options{}).Options
		o.Hooks.Badger = realSizes.Badger // no compaction is due
		e := openToFail(t, o)
		check(t, os.Truncate(files(t, o.Dir, "*.sst")[0], 4096))
		check(t, e.do(func(c *content) error {
			if c.ground() {
				t.Error("a table has left level 0")
			}
			return nil
		}))
		err := e.do(func(c *content) error {
			b := c.begin()
			defer b.discard()
			return errors.Join(b.erase(bytes.Repeat([]byte{0x80}, 8)), b.flush())
		})
		if !errors.Is(err, storage.ErrDisk) || !strings.Contains(err.Error(), "cut short") {
			t.Errorf("got %v", err)
		}
		if err := e.cur.Load().verifyTables(guard.Keys{}, nil); !errors.Is(err, storage.ErrDamaged) {
			t.Errorf("the check of the tables returns %v", err)
		}
	})
}
