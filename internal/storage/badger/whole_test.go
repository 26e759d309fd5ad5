//go:build heavy

package badger

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/groupid"
	"github.com/hessonite/kv/internal/storage/badger/progress"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// SAFE is copied first. Compactions then discard the state that it names, before the tables are
// copied. With the later journal the copy is whole, and with the earlier one it is not.
func TestCopyWhoseTablesAreLaterThanItsSafePosition(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		s := script{seed: 1, keys: 300, long: true}
		o := Options{Dir: filepath.Join(t.TempDir(), "node"), Node: "node", MinFree: -1}
		o.Hooks.FileID = filepath.Dir
		o.Hooks.Badger = func(o badger.Options) badger.Options {
			return smallSizes(o).WithMemTableSize(1 << 20).WithNumLevelZeroTables(1)
		}
		e := openTest(t, o)
		s.fill(t, e, stepsHistory(t, 1), 50)
		time.Sleep(2 * safeAfter)
		early := t.TempDir()
		check(t, dircopy.Copy(o.Dir, early))
		const last = 8000
		for lsn := cluster.LSN(51); lsn <= last; lsn++ {
			check(t, s.apply(e, lsn))
			if lsn%40 == 0 {
				time.Sleep(safeAfter / 20)
			}
		}
		time.Sleep(safeAfter)

		// open copies the directory, with the earlier files that match the patterns.
		open := func(patterns ...string) (*Engine, error) {
			to := o
			to.Dir, to.Whole = t.TempDir(), func() error { return nil }
			check(t, dircopy.Copy(o.Dir, to.Dir))
			for _, pattern := range patterns {
				later, _ := filepath.Glob(filepath.Join(to.Dir, "store-1", pattern))
				for _, path := range later {
					check(t, os.Remove(path))
				}
				earlier, _ := filepath.Glob(filepath.Join(early, "store-1", pattern))
				for _, path := range earlier {
					name := filepath.Base(path)
					check(t, dircopy.File(path, filepath.Join(to.Dir, "store-1", name)))
				}
			}
			return openCheap(t.Context(), to)
		}
		whole, err := open(progress.SafeName)
		check(t, err)
		defer func() { check(t, whole.Close()) }()
		if b := whole.Base(); b.LSN != last || !groupid.IsCopied(b.History.Group) {
			t.Errorf("the base is at %v", b)
		}
		checkState(t, whole, s.at(last), s.keys)

		mixed, err := open(progress.SafeName, progress.FileName, "*.journal")
		if err == nil {
			check(t, mixed.Close())
		}
		if !errors.Is(err, ErrNotWhole) {
			t.Errorf("with the earlier journal: got %v, want ErrNotWhole", err)
		}
	})
}
