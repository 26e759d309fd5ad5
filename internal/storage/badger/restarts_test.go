//go:build heavy

package badger

import (
	"fmt"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// Each start begins a value log and a segment of the journal. They must not pile up.
func TestStartsLeaveFewFiles(t *testing.T) {
	testkit.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		o, lsn := Options{Dir: t.TempDir(), MinFree: -1}, cluster.LSN(0)
		o.Hooks.Badger = func(o badger.Options) badger.Options {
			return smallSizes(o).WithMemTableSize(1 << 20)
		}
		const starts = maxSmallLogs + 8
		for i := range starts {
			e := openAt(t, o)
			put(t, e, &lsn, fmt.Sprint("k", i), 2000)
			time.Sleep(5 * renewEvery)
			check(t, e.Close())
		}
		logs, segments := files(t, o.Dir, "*.vlog"), files(t, o.Dir, "*.journal")
		if len(logs) > maxSmallLogs || len(segments) > 18 {
			t.Errorf("got %d value logs and %d segments", len(logs), len(segments))
		}
		e := openTest(t, o)
		for i := range starts {
			if got, err := valueOfKey(e, fmt.Sprint("k", i)); len(got) != 2000 {
				t.Errorf("lost k%d: %v", i, err)
			}
		}
	})
}

// logFlushes counts the flushes of value logs.
type logFlushes struct {
	unflushed
	n *atomic.Int64
}

func (f logFlushes) Sync(path string) error {
	if filepath.Ext(path) == ".vlog" {
		f.n.Add(1)
	}
	return f.unflushed.Sync(path)
}

// A safe position flushes the logs that were written since the last one, and no others.
func TestFinishedValueLogIsFlushedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var flushes atomic.Int64
		o := Options{MinFree: -1, Hooks: Hooks{FS: logFlushes{n: &flushes}}}
		o.Hooks.Badger = func(o badger.Options) badger.Options {
			return smallSizes(o).WithValueLogFileSize(1 << 20)
		}
		e, lsn := openTest(t, o), cluster.LSN(0)
		for i, step := range []struct{ finished, want int64 }{{3, 4}, {0, 1}, {1, 2}, {0, 1}} {
			for j := range 2 * step.finished {
				put(t, e, &lsn, fmt.Sprint("long", i, j), 600<<10)
			}
			put(t, e, &lsn, "short", 2000)
			flushes.Store(0)
			if check(t, e.secure(e.cur.Load())); flushes.Load() != step.want {
				t.Errorf("step %d: got %d flushes, want %d", i, flushes.Load(), step.want)
			}
		}
	})
}
