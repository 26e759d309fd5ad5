//go:build heavy

package badger

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/testing/dircopy"
)

// A history of many terms is so long that it lies in the value log. A loss of power that takes the
// value log, and leaves the keys, does not take the store: the history is there, and so it is after
// the space of old values was given back.
func TestLongHistorySurvivesALossOfPower(t *testing.T) {
	o := Options{Dir: t.TempDir(), Node: "node", MinFree: -1}
	o.Hooks.BootID = func() string { return "first" }
	o.Hooks.FileID = func(string) string { return "f" } // what is copied below is not a copy
	e, err := openCheap(t.Context(), o)
	check(t, err)
	h := cluster.History{Group: cluster.GroupID{1}}
	for i := range uint64(cluster.MaxReigns) {
		h, err = h.Fork(cluster.NewGroupID()).Append(cluster.Reign{ // as long as a term gets
			Epoch: cluster.Epoch(i<<53 + 1), ID: cluster.NewReignID(),
			First: cluster.LSN(i<<53 + 1), Gap: cluster.LSN(i << 53),
		})
		check(t, err)
	}
	check(t, e.SetHistory(h))
	left := filepath.Join(t.TempDir(), "left")
	check(t, dircopy.Copy(o.Dir, left))
	check(t, e.Close())

	logs, err := filepath.Glob(filepath.Join(left, "*", "*.vlog"))
	check(t, err)
	if len(logs) == 0 {
		t.Fatal("there are no value logs")
	}
	for _, l := range logs {
		f, err := os.OpenFile(l, os.O_WRONLY, 0)
		check(t, err)
		_, err = f.WriteAt(make([]byte, 1<<20), guard.LogHeader)
		check(t, err)
		check(t, f.Close())
	}
	o.Dir = left
	o.Hooks.BootID = func() string { return "second" }
	for range 2 {
		e, err := openCheap(t.Context(), o)
		check(t, err)
		if got := e.Base().History; !got.Equal(h) {
			t.Errorf("a history of %d reigns is left of one of %d", len(got.Reigns), len(h.Reigns))
		}
		check(t, e.do(func(c *content) error {
			return c.renewSome([]*badger.Entry{{Key: layout.HistoryKey}}, latest)
		}))
		check(t, e.Close())
	}
}

// Earlier releases wrote a long value of their own a second time, in parts. Those stand in for it,
// without the parts of a longer value before it.
func TestPartsOfAShorterValue(t *testing.T) {
	e := openTest(t, Options{Dir: t.TempDir(), MinFree: -1})
	key := []byte{layout.MetaPrefix, 't'}
	want := bytes.Repeat([]byte("b"), 3*partSize)
	check(t, e.do(func(c *content) error {
		b := c.begin()
		defer b.discard()
		for n, size := range []int{partSize, partSize, partSize, 0, partSize} {
			check(t, b.set(partKey(key, byte(n)), want[:size]))
		}
		return errors.Join(b.set(key, nil), b.commitBase(c.base.LSN)) // the value is lost
	}))
	txn := e.cur.Load().read(latest)
	defer txn.Discard()
	it, err := txn.Get(key)
	check(t, err)
	if got, err := e.cur.Load().ownValue(txn, it); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes are left of %d: %v", len(got), len(want), err)
	}
}
