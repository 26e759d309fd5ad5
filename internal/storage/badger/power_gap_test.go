//go:build heavy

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
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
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

// An install fails, more is staged, and the next try succeeds. A delta since an earlier point has
// everything.
func TestDeltaAfterAnInstallThatFailed(t *testing.T) {
	testkit.Slow(t)
	var broken atomic.Bool
	o := Options{Node: "node", Dir: t.TempDir(), MinFree: -1}
	o.Hooks.Step = func(step string) error {
		if broken.Load() && step == "switch: before" {
			return errors.New("no room")
		}
		return nil
	}
	e, err := openCheap(t.Context(), o)
	check(t, err)
	defer e.Close()
	st, err := e.Stage(fullPlan(buildHistory(t)))
	check(t, err)
	of := func(key string) record.Record {
		return record.Record{
			LSN: buildLSN, Slot: cluster.KeySlot([]byte(key)), Key: []byte(key), Value: []byte("v"),
		}
	}
	want := of("wanted")
	first := want.Slot.Shard()
	for s := range cluster.NumShards {
		var recs []record.Record
		if cluster.Shard(s) == first {
			recs = []record.Record{want}
		}
		check(t, bring(st, cluster.Shard(s), recs))
	}
	broken.Store(true)
	if st.Install(buildLSN) == nil {
		t.Fatal("installed")
	}
	broken.Store(false)
	stageAtLength(t, st, first)
	check(t, st.Install(buildLSN))
	c, err := e.Capture(first, storage.CaptureRequest{Above: buildLSN / 2})
	check(t, err)
	defer c.Close()
	if b, err := c.Next(); err != nil || b.Entries != 1 {
		t.Errorf("the delta holds %d entries, %v", b.Entries, err)
	}
}

// A pass finds that too little of the value logs is dead to renew the rest. Then the disk gets
// full, and it is worth it.
func TestFullDiskRenewsMore(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		const soon = 10 * renewEvery
		o := Options{Dir: t.TempDir(), MinFree: 2 * logSize, Hooks: logsOf(logSize)}
		others := smallDisk(&o, 10*logSize)
		l := &longValues{t: t, e: openAt(t, o), want: map[string][]byte{}}
		for i := range 170 {
			l.write(fmt.Sprint("k", i), largeValue)
			synctest.Wait() // a value log ends only between batches, so each value gets its own
		}
		for i := range 170 {
			if i%12 >= 5 { // 42 % are live
				l.write(fmt.Sprint("k", i), 0)
			}
		}
		check(t, l.e.Flush(t.Context()))
		time.Sleep(soon)
		free, err := o.Hooks.Free()
		check(t, err)
		others.Store(free - logSize*15/4) // now writes are refused
		time.Sleep(soon)
		if n := taken(t, l.e); n > logSize*3/2 {
			t.Errorf("the disk is full, and the value logs take %d bytes", n)
		}
		l.verify()
		check(t, l.e.Close())
	})
}
