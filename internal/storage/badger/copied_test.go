//go:build heavy

package badger

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/groupid"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/testing/dircopy"
)

// A copy of a directory is no member of a group: its original may have gone on. What was copied
// while the node ran is no prefix of a history either.
func TestCopiedDirectory(t *testing.T) {
	s := script{seed: 1, keys: 50, long: true}
	o := Options{Dir: filepath.Join(t.TempDir(), "node"), Node: "node", MinFree: -1}
	o.Hooks.FileID = filepath.Dir // on any file system, a file is another one in another directory
	copyTo := func(name string) string {
		to := filepath.Join(t.TempDir(), name)
		check(t, dircopy.Copy(o.Dir, to))
		return to
	}
	e := openTest(t, o)
	s.fill(t, e, stepsHistory(t, 1), 50)
	id := e.StoreID()
	running := copyTo("running")
	check(t, e.Close())
	closed := copyTo("closed")
	begun := copyTo("begun")

	for name, dir := range map[string]string{"running": running, "closed": closed, "begun": begun} {
		t.Run(name, func(t *testing.T) {
			o := o
			o.Dir = dir
			if name == "begun" { // an Open that ended early has not made it the original
				d, err := datadir.Open(o.directory())
				check(t, err)
				check(t, d.Starting("store-1"))
				check(t, datadir.Unlock(d.Lock))
			}
			e := openTest(t, o)
			now := e.StoreID()
			if now == id {
				t.Fatal("the copy is taken for the original")
			}
			if reigns := len(e.Base().History.Reigns); (reigns > 0) != (name == "closed") {
				t.Errorf("the base belongs to a history of %d reigns", reigns)
			}
			group := e.Base().History.Group
			if groupid.IsCopied(group) == (name == "closed") || e.Base().LSN != 50 ||
				(group == cluster.GroupID{1}) != (name == "closed") {
				t.Errorf("the base is at %v", e.Base())
			}
			checkState(t, e, s.at(50), s.keys)
			check(t, e.Close())
			if e = openTest(t, o); e.StoreID() != now {
				t.Error("the copy gets another identity each time")
			}
			check(t, e.Close())
		})
	}
}

// Who moves a directory without copying it, or has it from a release that did not note where it is,
// has the original.
func TestMovedDirectory(t *testing.T) {
	o := Options{Dir: filepath.Join(t.TempDir(), "node"), Node: "node", MinFree: -1}
	e := openTest(t, o)
	id := e.StoreID()
	again := func(what string) {
		t.Helper()
		e := openTest(t, o)
		if e.StoreID() != id {
			t.Fatalf("%s: the store is another one", what)
		}
		check(t, e.Close())
	}
	killed := filepath.Join(t.TempDir(), "killed")
	check(t, dircopy.Copy(o.Dir, killed))
	check(t, e.Close())
	o.Dir = killed
	again("what a dead process has left")
	moved := killed + "-moved"
	check(t, os.Rename(killed, moved))
	o.Dir = moved
	again("renamed")
	edit(t, filepath.Join(moved, datadir.MetaFile), func(b []byte) []byte {
		lines := strings.Split(string(b), "\n")
		for i, l := range lines {
			if strings.Contains(l, `"File"`) {
				lines = append(lines[:i], lines[i+1:]...)
				break
			}
		}
		return []byte(strings.Join(lines, "\n"))
	})
	again("of an earlier release")
	o.Hooks.BootID = func() string { return "" }
	again("of a machine that does not tell its starts")
	again("and closed there")
}
