//go:build heavy

package badger

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// Each flush of an install over the base may fail, and the next one succeed without the data. So
// nothing more is committed.
func TestFlushOfAnInstallFails(t *testing.T) {
	const flushes = 3
	for fails := range flushes {
		var staged atomic.Bool
		var n atomic.Int64
		o := Options{Dir: t.TempDir(), Node: "node", MinFree: -1}
		o.Hooks.Step = func(step string) error {
			if step == "flushed" && staged.Load() && n.Add(1) == int64(fails+1) {
				return syscall.EIO
			}
			return nil
		}
		e := stepsCases()[0].open(t, o)
		st := script{seed: 1, keys: 20}.stage(t, e, stepsHistory(t, 1), false, false)
		staged.Store(true)
		err := st.Install(stepsNew)
		if n.Load() <= int64(fails) {
			t.Fatalf("the install had %d flushes", n.Load())
		}
		if e.queue.Err() == nil {
			t.Errorf("flush %d failed, and the engine continues; install: %v", fails, err)
		}
		_ = e.Close()
	}
}

// While too many files are open, nothing can be flushed. That loses nothing: a later flush can.
func TestFlushWithTooManyFiles(t *testing.T) {
	var many atomic.Bool
	o := Options{Dir: t.TempDir(), MinFree: -1}
	o.Hooks.Step = func(step string) error {
		if step == "flushed" && many.Load() {
			return &os.PathError{Op: "open", Err: syscall.EMFILE}
		}
		return nil
	}
	e := openAt(t, o)
	defer e.Close()
	many.Store(true)
	if err := e.secure(e.cur.Load()); !errors.Is(err, syscall.EMFILE) {
		t.Errorf("flush: %v", err)
	}
	many.Store(false)
	lsn := cluster.LSN(0)
	put(t, e, &lsn, "k", 10)
}

// flushFirst notes whether the database was flushed when the first staging file was removed.
type flushFirst struct {
	unflushed
	flushed, removed atomic.Bool
}

func (f *flushFirst) Sync(path string) error {
	if filepath.Ext(path) == ".mem" && !f.removed.Load() {
		f.flushed.Store(true)
	}
	return f.unflushed.Sync(path)
}

func (f *flushFirst) RemoveAll(path string) error {
	if strings.HasPrefix(filepath.Base(path), datadir.SpoolPrefix) {
		f.removed.Store(true)
	}
	return f.unflushed.RemoveAll(path)
}

// A process dies when an install has ended, and the next one removes the staging file. A loss of
// power must not bring the beginning of the install back without that file.
func TestStagingFileStaysUntilTheInstallIsFlushed(t *testing.T) {
	died := ""
	var staged atomic.Bool
	o := beforePowerLoss(t)
	o.Node = "node"
	o.Hooks.Step = func(step string) error {
		if step == "flushed" && staged.Load() {
			died = copyOf(t, o.Dir) // the last one is made after the end
		}
		return nil
	}
	e := stepsCases()[0].open(t, o)
	defer e.Close()
	st := script{seed: 1, keys: 20}.stage(t, e, stepsHistory(t, 1), false, false)
	staged.Store(true)
	check(t, st.Install(stepsNew))
	fs := &flushFirst{}
	o.Dir, o.Hooks.FS, o.Hooks.Step = died, fs, nil
	e2, err := openCheap(t.Context(), o)
	check(t, err)
	check(t, e2.Close())
	if !fs.removed.Load() || !fs.flushed.Load() {
		t.Errorf("removed: %v, flushed before: %v", fs.removed.Load(), fs.flushed.Load())
	}
}

// In earlier releases, an install wrote transactions without a key of the engine's own. After a
// loss of power that took nothing, the store keeps its history.
func TestTransactionWithoutOwnKeys(t *testing.T) {
	o := beforePowerLoss(t)
	e := openAt(t, o)
	defer e.Close()
	lsn := cluster.LSN(0)
	put(t, e, &lsn, "k", 10)
	check(t, e.do(func(c *content) error {
		b := c.begin()
		defer b.discard()
		key := layout.Key(nil, cluster.KeySlot([]byte("k")), []byte("k"))
		it, err := b.txn.Get(key)
		check(t, err)
		v, err := it.ValueCopy(nil)
		check(t, err)
		check(t, b.enter(&badger.Entry{Key: key, Value: v, UserMeta: it.UserMeta()}))
		return b.commit()
	}))
	put(t, e, &lsn, "other", 10)
	e2, err := openCheap(t.Context(), afterPowerLoss(o, copyOf(t, o.Dir)))
	check(t, err)
	defer e2.Close()
	if len(e2.Base().History.Reigns) == 0 {
		t.Error("nothing was lost, and the history is gone")
	}
}
