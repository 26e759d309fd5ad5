//go:build heavy

package badger

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/testing/dircopy"
)

// takesPlace reports whether a cluster that knows the first store, in incarnation 1, lets the
// second one lead in its place.
func takesPlace(t *testing.T, original, copied cluster.StoreID) bool {
	t.Helper()
	n := cluster.NodeInfo{ID: "node", Incarnation: 1, Store: original, Kind: cluster.DiskStore}
	v, err := cluster.View{Level: cluster.MaxLevel}.Apply(cluster.Announce{Node: n})
	check(t, err)
	v, err = v.Apply(cluster.OpenGroup{View: v.Version, Group: cluster.GroupID{1},
		Node: n.MemberID(), Reign: cluster.NewReignID(), First: 1})
	check(t, err)
	n.Incarnation, n.Store = 2, copied
	v, err = v.Apply(cluster.Announce{Node: n})
	check(t, err)
	return !v.Groups[cluster.GroupID{1}].Primary.IsZero()
}

func TestClaimOfACopy(t *testing.T) {
	s := script{seed: 1, keys: 50, long: true}
	o := Options{Dir: filepath.Join(t.TempDir(), "node"), Node: "node", MinFree: -1,
		Member: true, Incarnation: 1}
	o.Hooks.FileID = filepath.Dir // on any file system, a file is another one in another directory
	o.Hooks.BootID = func() string { return "the same" }
	e := openTest(t, o)
	s.fill(t, e, stepsHistory(t, 1), 50)
	id, running := e.StoreID(), filepath.Join(t.TempDir(), "running")
	check(t, dircopy.Copy(o.Dir, running))
	check(t, e.Close())
	original := o.Dir
	o.Incarnation = 2

	for name, test := range map[string]struct {
		spoil    func(t *testing.T, o Options)
		complete bool
	}{
		"closed": {func(*testing.T, Options) {}, true},
		"its first Open has died": {func(t *testing.T, o Options) {
			d, err := datadir.Open(o.directory())
			check(t, err)
			check(t, errors.Join(d.Starting("store-1"), datadir.Unlock(d.Lock)))
		}, true},
		"with a log from an earlier pass": {func(t *testing.T, o Options) {
			check(t, os.Rename(earlierLog(t, o), filepath.Join(o.Dir, "store-1", "00009.mem")))
		}, true},
		"made while it ran": {func(t *testing.T, o Options) {
			check(t, errors.Join(os.RemoveAll(o.Dir), dircopy.Copy(running, o.Dir)))
		}, false},
		"closed by an earlier release": {func(t *testing.T, o Options) {
			edit(t, filepath.Join(o.Dir, datadir.MetaFile), func(b []byte) []byte {
				return regexp.MustCompile(`"Incarnation".*`).ReplaceAll(b, nil)
			})
		}, false},
		"opened as a standalone node": {func(t *testing.T, o Options) {
			o.Member, o.Incarnation = false, 0
			check(t, openTest(t, o).Close())
		}, false},
		"its values were not copied yet": {func(t *testing.T, o Options) {
			edit(t, filepath.Join(o.Dir, "store-1", "000001.vlog"), func(b []byte) []byte {
				return append(b[:len(b)/2], bytes.Repeat([]byte{0}, len(b)-len(b)/2)...)
			})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			o := o
			o.Dir = filepath.Join(t.TempDir(), "copy")
			check(t, os.CopyFS(o.Dir, os.DirFS(original)))
			test.spoil(t, o)
			e := openTest(t, o)
			if now := e.StoreID(); !now.IsCopy() || takesPlace(t, id, now) != test.complete {
				t.Errorf("store %v, complete: %t; damage: %v", now, !test.complete, e.Damage())
			}
			if test.complete {
				checkState(t, e, s.at(50), s.keys)
			}
			check(t, e.Close())
		})
	}
	t.Run("cut short", func(t *testing.T) {
		o.Dir = filepath.Join(t.TempDir(), "copy")
		check(t, os.CopyFS(o.Dir, os.DirFS(original)))
		check(t, os.Remove(filepath.Join(o.Dir, "store-1", "000001.vlog")))
		if _, err := Open(t.Context(), o); !errors.Is(err, storage.ErrDamaged) ||
			!strings.Contains(err.Error(), "is a copy") {
			t.Errorf("Open: %v", err)
		}
	})
}

// earlierLog returns a write-ahead log with keys that the store of TestClaimOfACopy does not have.
func earlierLog(t *testing.T, o Options) string {
	o.Dir = filepath.Join(t.TempDir(), "other")
	e := openTest(t, o)
	script{seed: 2, keys: 50}.fill(t, e, stepsHistory(t, 1), 200)
	left := filepath.Join(t.TempDir(), "left")
	check(t, dircopy.Copy(o.Dir, left))
	check(t, e.Close())
	return filepath.Join(left, "store-1", "00001.mem")
}
