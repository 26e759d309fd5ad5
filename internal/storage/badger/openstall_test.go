//go:build heavy

package badger

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/dircopy"
)

// noTables makes a killed process's store, and options with which Badger can make no table in it
// while it opens. mend ends that.
func noTables(t *testing.T, s script) (o, broken Options, mend func()) {
	t.Helper()
	o = Options{Dir: filepath.Join(t.TempDir(), "node"), Node: "node", MinFree: -1}
	e := openTest(t, o)
	s.fill(t, e, stepsHistory(t, 1), 40)
	check(t, e.Flush(t.Context()))
	killed := filepath.Join(t.TempDir(), "killed")
	check(t, dircopy.Copy(o.Dir, killed))
	check(t, e.Close())
	o.Dir = killed
	const tables = 100
	table := func(n int) string {
		return filepath.Join(killed, "store-1", fmt.Sprintf("%06d.sst", n))
	}
	broken = o
	broken.Hooks.Badger = func(b badger.Options) badger.Options {
		return smallSizes(b).WithLogger(onTables{b.Logger, func() {
			for n := range tables {
				check(t, os.Mkdir(table(n), 0o700)) // no file can be made there
			}
		}})
	}
	return o, broken, func() {
		for n := range tables {
			_ = os.Remove(table(n)) // an empty directory
		}
	}
}

// While Badger opens, it writes what a killed process has left in its logs to tables. If the disk
// does not take these, Badger tries for ever, and Open would wait for it. It gives up instead, and
// the directory is as good as before when the disk is.
func TestDiskFailsWhileOpening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := script{seed: 6, keys: 50}
		o, broken, mend := noTables(t, s)
		begun := time.Now()
		if _, err := openCheap(context.Background(), broken); !errors.Is(err, storage.ErrDisk) {
			t.Fatalf("open: %v", err)
		}
		if d := time.Since(begun); d > time.Minute {
			t.Errorf("it took %v", d)
		}
		if _, err := openCheap(context.Background(), o); !errors.Is(err, storage.ErrLocked) {
			t.Errorf("open while the first one still tries: %v", err)
		}
		mend()
		time.Sleep(time.Minute)
		e := openTest(t, o)
		s.model().check(t, e)
		check(t, e.Close())
	})
}

// The disk is well again before Open gives up. The engine has ended committing for good by then, so
// Open returns the fault, and the next one is well.
func TestDiskIsWellAgainWhileOpening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := script{seed: 6, keys: 50}
		o, broken, mend := noTables(t, s)
		time.AfterFunc(3*time.Second, mend)
		if _, err := openCheap(context.Background(), broken); !errors.Is(err, storage.ErrDisk) {
			t.Errorf("open: %v", err)
		}
		e := openTest(t, o)
		s.model().check(t, e)
		check(t, s.apply(e, 41))
		check(t, e.Close())
	})
}

// onTables acts when a database has read its tables, before it writes new ones.
type onTables struct {
	badger.Logger
	act func()
}

func (l onTables) Infof(format string, args ...any) {
	if strings.HasPrefix(format, "All %d tables opened") {
		l.act()
	}
	if strings.HasPrefix(format, "Set nextTxnTs") {
		// Badger has begun to write tables, and does not wait for that. Without this pause, Open
		// could return before the first one has failed.
		synctest.Wait()
	}
	l.Logger.Infof(format, args...)
}
