//go:build heavy

package kvhost

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// scatter makes empty files in dir, and directories for the names that end in a slash.
// A name that ends in .bolt becomes a database of bbolt.
func scatter(t *testing.T, dir, names string) {
	for name := range strings.FieldsSeq(names) {
		folder, file := filepath.Split(name)
		must(t, os.MkdirAll(filepath.Join(dir, folder), 0o700))
		if strings.HasSuffix(file, ".bolt") {
			db, err := bbolt.Open(filepath.Join(dir, name), 0o600, nil)
			must(t, err)
			must(t, db.Close())
		} else if file != "" {
			must(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
		}
	}
}

func TestForeignFilesAreRefused(t *testing.T) {
	testkit.RealTime(t)
	for what, names := range map[string]string{
		"Badger":         "000001.vlog DISCARD KEYREGISTRY LOCK MANIFEST",
		"Badger in data": "data/000001.vlog data/LOCK data/MANIFEST",
		"bbolt":          "lost+found/ app.bolt",
		"bbolt in data":  "data/app.bolt",
	} {
		t.Run(what, func(t *testing.T) {
			o := alone(t)
			scatter(t, o.Dir, names)
			list := func() (all []string) {
				must(t, filepath.WalkDir(o.Dir, func(path string, _ fs.DirEntry, err error) error {
					all = append(all, path)
					return err
				}))
				return all
			}
			before := list()
			h, err := Open(t.Context(), o)
			if err == nil {
				must(t, h.Close())
			}
			fails(t, err, kv.ErrForeign, "for this host alone")
			fails(t, err, kv.ErrStorage)
			if after := list(); !slices.Equal(before, after) {
				t.Errorf("it held %q, and now holds %q", before, after)
			}
		})
	}
}

func TestOwnDirectoryOpensWhateverItHolds(t *testing.T) {
	testkit.Slow(t)
	opens := func(t *testing.T, o Options) {
		h, err := Open(t.Context(), o)
		must(t, err)
		must(t, h.Close())
	}
	for _, names := range []string{
		"lost+found/", "ca.pem tls/node.key service.log",
		"raft/raft.db data/LOCK data/lost+found/ host.json" + disk.TempSuffix,
	} {
		t.Run("new with "+names, func(t *testing.T) {
			o := alone(t)
			scatter(t, o.Dir, names)
			opens(t, o)
		})
	}
	all := []string{ownerFile, voterDir, nodeDir}
	for _, kept := range all {
		t.Run("only "+kept+" is left", func(t *testing.T) {
			o := alone(t)
			opens(t, o)
			scatter(t, o.Dir, "app.bolt MANIFEST tls/ca.pem")
			for _, name := range all {
				if name != kept {
					must(t, os.RemoveAll(filepath.Join(o.Dir, name)))
				}
			}
			opens(t, o)
		})
	}
}
