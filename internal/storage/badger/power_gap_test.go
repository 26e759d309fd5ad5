package badger

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/testing/dircopy"
)

// afterPowerLoss returns the options with which a directory is opened after a loss of power.
func afterPowerLoss(o Options, dir string) Options {
	o.Dir, o.Hooks.BootID = dir, func() string { return "second" }
	return o
}

func beforePowerLoss(t *testing.T) Options {
	o := Options{Dir: t.TempDir(), MinFree: -1}
	o.Hooks.FileID = func(string) string { return "f" }
	o.Hooks.BootID = func() string { return "first" }
	return o
}

func copyOf(t *testing.T, dir string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), "copy")
	check(t, dircopy.Copy(dir, to))
	return to
}

// withoutJournal makes a directory that was not closed one of a release without a journal.
func withoutJournal(t *testing.T, dir string) {
	t.Helper()
	for _, path := range slices.Concat(files(t, dir, "*.journal"), files(t, dir, progress.SafeName)) {
		check(t, os.Remove(path))
	}
	edit(t, filepath.Join(dir, datadir.MetaFile), func(b []byte) []byte {
		var m datadir.Meta
		check(t, json.Unmarshal(b, &m))
		m.Format -= datadir.JournalFormat - datadir.Format
		m.Sum = m.Checksum()
		b, err := json.Marshal(m)
		check(t, err)
		return b
	})
}

// Under an earlier release, a loss of power takes the end of one memtable's log, and leaves the
// next log. The store may hold outdated values, so it is no prefix of any history any more. It can
// be opened, also a second time.
func TestPowerLostBetweenTwoLogs(t *testing.T) {
	for _, more := range []int{5, 2 * layout.RingSize} {
		t.Run(fmt.Sprint(more), func(t *testing.T) {
			o := beforePowerLoss(t)
			e := openAt(t, o)
			defer e.Close()
			lsn := cluster.LSN(0)
			put(t, e, &lsn, "k", 10)
			put(t, e, &lsn, "other", 10)
			left := copyOf(t, o.Dir) // this much of the first log is on the disk
			put(t, e, &lsn, "k", 20)
			killed := o
			killed.Dir = copyOf(t, o.Dir) // the next process writes a second log
			e2, err := openCheap(t.Context(), killed)
			check(t, err)
			defer e2.Close()
			for range more {
				put(t, e2, &lsn, "other", 10)
			}
			logs := files(t, copyOf(t, killed.Dir), "*.mem")
			to := filepath.Join(filepath.Dir(files(t, left, "*.mem")[0]),
				filepath.Base(logs[len(logs)-1]))
			check(t, dircopy.File(logs[len(logs)-1], to))
			withoutJournal(t, left)
			died := afterPowerLoss(o, left)
			died.Hooks.Step = func(step string) error {
				if step == "salvage: dropped" {
					return errors.New("died")
				}
				return nil
			}
			if _, err := openCheap(t.Context(), died); err == nil {
				t.Fatal("opened")
			}
			for range 2 {
				e3, err := openCheap(t.Context(), afterPowerLoss(o, left))
				check(t, err)
				got, _, err := e3.Get(cluster.KeySlot([]byte("k")), []byte("k"), nil)
				check(t, err)
				if len(got.Value) != 20 && len(e3.Base().History.Reigns) > 0 {
					t.Errorf("an outdated value in the base of a history, at %d", e3.Base().LSN)
				}
				check(t, e3.Close())
			}
		})
	}
}

// A replica joins an empty group, and the power fails before it has flushed a table. Nothing is
// missing, so it keeps its history.
func TestPowerLostAfterAnEmptySync(t *testing.T) {
	o := beforePowerLoss(t)
	e, err := openCheap(t.Context(), o)
	check(t, err)
	defer e.Close()
	st, err := e.Stage(fullPlan(buildHistory(t)))
	check(t, err)
	for s := range cluster.NumShards {
		check(t, bring(st, cluster.Shard(s), nil))
	}
	check(t, st.Install(buildLSN))
	lsn := cluster.LSN(buildLSN)
	put(t, e, &lsn, "k", 10)
	e2, err := openCheap(t.Context(), afterPowerLoss(o, copyOf(t, o.Dir)))
	check(t, err)
	defer e2.Close()
	if len(e2.Base().History.Reigns) == 0 {
		t.Error("nothing was lost, and the history is gone")
	}
}

// Open cuts the last value log to its length, and a loss of power undoes that.
func TestPowerLostAfterAValueLogWasCut(t *testing.T) {
	o := beforePowerLoss(t)
	e, lsn := openAt(t, o), cluster.LSN(0)
	defer e.Close()
	put(t, e, &lsn, "k", 9000)
	killed := o
	killed.Dir = copyOf(t, o.Dir)
	e2, err := openCheap(t.Context(), killed)
	check(t, err)
	defer e2.Close()
	lost := copyOf(t, killed.Dir)
	check(t, os.Truncate(files(t, lost, "*.vlog")[0], 2*valueLogSize))
	e3, err := openCheap(t.Context(), afterPowerLoss(o, lost))
	check(t, err)
	check(t, e3.Close())
}

// The disk fills up while an install copies what was staged over the base. The install is an error,
// and so is Open until there is space. Then it is completed.
func TestInstallOverTheBaseFillsTheDisk(t *testing.T) {
	var free atomic.Int64
	free.Store(1 << 40)
	o := Options{Dir: t.TempDir(), Node: "node", MinFree: 100 << 20}
	o.Hooks.Free = func() (int64, error) { return free.Load(), nil }
	o.Hooks.Step = func(step string) error {
		if step == "install: decided" {
			free.Store(10 << 20)
		}
		return nil
	}
	c := stepsCases()[0]
	e := c.open(t, o)
	st := script{seed: 1, keys: 200, long: true}.stage(t, e, stepsHistory(t, 1), false, false)
	if err := st.Install(stepsNew); !errors.Is(err, storage.ErrDisk) {
		t.Errorf("install: %v", err)
	}
	_ = e.Close()
	if e, err := openCheap(t.Context(), o); !errors.Is(err, storage.ErrDisk) {
		t.Errorf("open: %v", err)
		if err == nil {
			_ = e.Close()
		}
	}
	free.Store(1 << 40)
	e, err := openCheap(t.Context(), o)
	check(t, err)
	defer e.Close()
	c.is(t, e, true)
}
