//go:build heavy

package badger

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/dircopy"
)

// A file system that is mounted anew may drop what was not flushed, and the boot ID stays.
func TestReopenKeepsTheIDOfAWholeStoreOnly(t *testing.T) {
	s := script{seed: 1, keys: 20}
	o := Options{Dir: filepath.Join(t.TempDir(), "node"), Node: "node", MinFree: -1, Member: true}
	var openErr error
	o.Hooks = Hooks{Small: true, FileID: filepath.Dir, OpenErr: func() error { return openErr }}
	e := openTest(t, o)
	r, earlier := NewReopener(e), filepath.Join(t.TempDir(), "earlier")
	defer r.Close()
	check(t, dircopy.Copy(o.Dir, earlier))
	s.fill(t, e, stepsHistory(t, 1), 20)
	id, lsn := r.StoreID(), r.Base().LSN
	check(t, r.Reopen(t.Context()))
	if r.StoreID() != id || r.Base().LSN != lsn || r.Budget() != e.Budget() {
		t.Errorf("store %v at %d is reopened as %v at %d", id, lsn, r.StoreID(), r.Base().LSN)
	}

	openErr = os.ErrPermission
	if err := r.Reopen(t.Context()); !errors.Is(err, storage.ErrDisk) {
		t.Fatalf("without permission: %v", err)
	}
	if _, _, err := r.Get(0, []byte("k"), nil); !errors.Is(err, storage.ErrDisk) {
		t.Errorf("a read between two tries: %v", err)
	}
	openErr = nil
	check(t, os.RemoveAll(o.Dir))
	if err := r.Reopen(t.Context()); !errors.Is(err, storage.ErrDisk) {
		t.Fatalf("without the directory: %v", err)
	}
	check(t, os.Rename(earlier, o.Dir))
	check(t, r.Reopen(t.Context()))
	if r.StoreID() == id {
		t.Errorf("the store keeps its ID, and ends at %d, not %d", r.Base().LSN, lsn)
	}
}
