//go:build heavy

package badger

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/testing/testkit"
)

var errHalfway = errors.New("the disk fails halfway")

// halfway is a disk on which one rename or flush fails. If killed is set, all later changes fail
// too, as if the process had died.
type halfway struct {
	disk.OS
	killed bool
	left   atomic.Int32 // calls up to the one that fails; 0: none fails
	failed atomic.Bool
}

func (h *halfway) step(do func() error) error {
	if h.left.Add(-1) == 0 || h.killed && h.failed.Load() {
		h.failed.Store(true)
		return errHalfway
	}
	return do()
}

func (h *halfway) Rename(from, to string) error {
	return h.step(func() error { return os.Rename(from, to) })
}

func (h *halfway) Sync(path string) error {
	if strings.Contains(path, datadir.StorePrefix) { // Close flushes each file of the new database
		return nil
	}
	return h.step(func() error { return nil })
}

func (h *halfway) RemoveAll(path string) error {
	return h.step(func() error { return os.RemoveAll(path) })
}

// eachFailure runs f with a failure at one of every so many steps, until a run gets through.
func eachFailure(t *testing.T, every int32, f func(h *halfway, step int32)) {
	for _, killed := range []bool{false, true} {
		for step, more := int32(1), true; more && !t.Failed(); step += every {
			h := &halfway{killed: killed}
			f(h, step)
			if more = h.failed.Load(); !more && step < 3 {
				t.Fatalf("there are only %d steps", step-1)
			}
		}
	}
}

// fakeStore makes a directory that looks like a store. Its database holds the file "witness".
func fakeStore(t *testing.T, dir string) {
	check(t, os.MkdirAll(filepath.Join(dir, "store-1"), 0o700))
	for _, name := range []string{datadir.MetaFile, datadir.CurrentFile, "store-1/witness"} {
		check(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
}

// witnesses counts the databases with that file in the folders of a pattern.
func witnesses(pattern ...string) int {
	list, _ := filepath.Glob(filepath.Join(append(pattern, "store-*", "witness")...))
	return len(list)
}

func TestSetAsideFailsHalfway(t *testing.T) {
	eachFailure(t, 1, func(h *halfway, step int32) {
		dir := t.TempDir()
		fakeStore(t, dir)
		h.left.Store(step)
		_, err := datadir.SetAside(dir, h)
		if (err != nil) != h.failed.Load() {
			t.Fatalf("step %d: %v", step, err)
		}
		if err != nil && !h.killed && (witnesses(dir) != 1 || len(Asides(dir)) > 0) {
			t.Fatalf("step %d leaves a part of the store in %v", step, Asides(dir))
		}
		if Exists(dir) {
			_, err = datadir.SetAside(dir, disk.OS{})
			check(t, err)
		}
		if witnesses(dir, datadir.AsidePrefix+"*") != 1 {
			t.Fatalf("step %d loses the database", step)
		}
	})
}

// The caller removes the directory after a success, and may call again after an error.
func TestPassOnAsidesFailsHalfway(t *testing.T) {
	eachFailure(t, 1, func(h *halfway, step int32) {
		from, to := t.TempDir(), t.TempDir()
		fakeStore(t, filepath.Join(from, datadir.AsidePrefix+"1"))
		fakeStore(t, from)
		check(t, datadir.MarkDamaged(disk.OS{}, filepath.Join(from, "store-1")))
		h.left.Store(step)
		if err := PassOnAsides(h, from, to, false); err != nil {
			check(t, PassOnAsides(disk.OS{}, from, to, false))
		}
		if n := witnesses(to, datadir.AsidePrefix+"*"); n != 2 {
			t.Fatalf("step %d: %d of 2 databases have arrived", step, n)
		}
	})
	if PassOnAsides(disk.OS{}, filepath.Join(t.TempDir(), "unreadable"), t.TempDir(),
		false) == nil {
		t.Error("a directory that cannot be listed counts as one without damaged stores")
	}
}

// Wherever Reset fails or is killed, the next Open keeps the damaged database.
func TestResetKeepsADamagedStore(t *testing.T) {
	t.Parallel()
	eachFailure(t, testkit.BySize[int32](5, 3, 1), func(h *halfway, step int32) {
		o := killedStore{}.options(t.TempDir())
		o.Member, o.SetAside, o.Hooks.FS = true, true, h
		e, err := openCheap(t.Context(), o)
		check(t, err)
		c := e.cur.Load()
		check(t, os.WriteFile(filepath.Join(c.dir, "witness"), nil, 0o600))
		c.monitor.Fail(diskerr.Damaged("a flipped bit"))
		h.left.Store(step)
		_, _ = e.Reset(), e.Close() // either may meet the failure
		o.Hooks.FS = nil
		check(t, openTest(t, o).Close())
		if witnesses(o.Dir)+witnesses(o.Dir, datadir.AsidePrefix+"*") != 1 {
			t.Fatalf("step %d (killed: %v) loses the database", step, h.killed)
		}
	})
}
