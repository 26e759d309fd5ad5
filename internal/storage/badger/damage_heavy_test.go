//go:build heavy

package badger

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func TestDamagedDirectory(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	master := Options{Dir: t.TempDir(), Node: "node", MinFree: -1}
	s, to := written(t, master)
	half := func(b []byte) []byte { return b[:len(b)/2] }
	remove := func(path string) error { return os.RemoveAll(path) }
	tests := []struct {
		name   string
		damage func(t *testing.T, dir string)
		hint   string
	}{
		{"META is missing", func(t *testing.T, dir string) {
			check(t, remove(filepath.Join(dir, datadir.MetaFile)))
		}, datadir.MetaFile},
		{"META is cut short", func(t *testing.T, dir string) {
			edit(t, filepath.Join(dir, datadir.MetaFile), half)
		}, datadir.MetaFile},
		{"META is empty", func(t *testing.T, dir string) {
			edit(t, filepath.Join(dir, datadir.MetaFile), func(b []byte) []byte { return nil })
		}, datadir.MetaFile},
		{"META holds nothing", func(t *testing.T, dir string) {
			edit(t, filepath.Join(dir, datadir.MetaFile), func(b []byte) []byte {
				return []byte("{}")
			})
		}, datadir.MetaFile},
		{"CURRENT is missing", func(t *testing.T, dir string) {
			check(t, remove(filepath.Join(dir, datadir.CurrentFile)))
		}, datadir.CurrentFile},
		{"CURRENT names a path", func(t *testing.T, dir string) {
			edit(t, filepath.Join(dir, datadir.CurrentFile), func([]byte) []byte {
				return []byte("../store-1\n")
			})
		}, datadir.CurrentFile},
		{"CURRENT names what is not there", func(t *testing.T, dir string) {
			edit(t, filepath.Join(dir, datadir.CurrentFile), func([]byte) []byte {
				return []byte("store-77\n")
			})
		}, "missing"},
		{"the database is missing", func(t *testing.T, dir string) {
			check(t, remove(filepath.Dir(files(t, dir, guard.ManifestFile)[0])))
		}, "missing"},
		{"the database is a file", func(t *testing.T, dir string) {
			db := filepath.Dir(files(t, dir, guard.ManifestFile)[0])
			check(t, remove(db))
			check(t, os.WriteFile(db, nil, 0o600))
		}, "not a directory"},
		{"MANIFEST is missing", func(t *testing.T, dir string) {
			check(t, remove(files(t, dir, guard.ManifestFile)[0]))
		}, guard.ManifestFile},
		{"MANIFEST is cut short", func(t *testing.T, dir string) {
			edit(t, files(t, dir, guard.ManifestFile)[0], half)
		}, guard.ManifestFile},
		{"a table is missing", func(t *testing.T, dir string) {
			check(t, remove(files(t, dir, "*.sst")[0]))
		}, "missing"},
		{"a table is cut short", func(t *testing.T, dir string) {
			edit(t, files(t, dir, "*.sst")[0], half)
		}, ".sst"},
		{"a value log is missing", func(t *testing.T, dir string) {
			check(t, remove(files(t, dir, "*.vlog")[0]))
		}, "missing"},
		{"a value log is cut short", func(t *testing.T, dir string) {
			edit(t, files(t, dir, "*.vlog")[0], half)
		}, "bytes"},
	}
	for _, tc := range tests {
		for _, clean := range []bool{true, false} {
			if !clean && strings.HasPrefix(tc.name, "a value log") {
				continue // after a crash the newest one may end anywhere
			}
			t.Run(fmt.Sprintf("%s, closed cleanly %v", tc.name, clean), func(t *testing.T) {
				o := master
				o.Dir = filepath.Join(t.TempDir(), "copy")
				check(t, dircopy.Copy(master.Dir, o.Dir))
				if !clean {
					edit(t, filepath.Join(o.Dir, datadir.MetaFile), crashed)
				}
				tc.damage(t, o.Dir)
				o.Member = strings.HasPrefix(tc.name, "a value log") // the only copy would go on
				refused(t, o, storage.ErrDamaged, tc.hint)
			})
		}
	}
	e := openTest(t, master) // what was copied is sound
	checkState(t, e, s.at(to), s.keys)
}
