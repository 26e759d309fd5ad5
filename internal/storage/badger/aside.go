package badger

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/datadir"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/progress"
)

// Asides returns the folders into which damaged stores of a node's directory were moved.
func Asides(dir string) (paths []string) {
	list, _ := os.ReadDir(dir) // a directory that cannot be read has none that could be used
	for _, f := range list {
		if strings.HasPrefix(f.Name(), datadir.AsidePrefix) {
			paths = append(paths, filepath.Join(dir, f.Name()))
		}
	}
	return paths
}

// AsidePoint returns the last commit point that a store in a folder of Asides had noted. It returns
// false if that is not known for all that the folder holds.
func AsidePoint(folder string) (storage.CommitPoint, bool) {
	list, err := os.ReadDir(folder)
	list = slices.DeleteFunc(list, func(f os.DirEntry) bool {
		return !datadir.IsDatabase(f.Name())
	})
	if err != nil || len(list) != 1 {
		return storage.CommitPoint{}, false
	}
	b, err := os.ReadFile(filepath.Join(folder, list[0].Name(), progress.FileName))
	p := progress.Decode(b).Point
	return p, err == nil && !p.Group.IsZero()
}

// PassOnAsides moves what is damaged out of the directory of a closed node, into that of another.
// damaged says that the node's own store is. Only after nil may the caller remove the directory.
func PassOnAsides(fsys disk.FS, from, to string, damaged bool) error {
	list, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	var folders []string
	for _, f := range list {
		path := filepath.Join(from, f.Name())
		damaged = damaged || datadir.MayBeMarked(path)
		if strings.HasPrefix(f.Name(), datadir.AsidePrefix) {
			folders = append(folders, path)
		}
	}
	if damaged {
		folder, err := datadir.SetAside(from, fsys)
		if err != nil {
			return err
		}
		folders = append(folders, folder)
	}
	for _, folder := range folders {
		if err := fsys.Rename(folder, filepath.Join(to, filepath.Base(folder))); err != nil {
			return err
		}
	}
	return fsys.Sync(to)
}

// asideError is the damage for which a store was moved into dir.
type asideError struct {
	error
	dir string
}

func (e asideError) Unwrap() error { return e.error }

func (e asideError) Error() string {
	return strings.ReplaceAll(e.error.Error(), diskerr.Remedy, "") + "; it was moved to " + e.dir
}

// Exists reports whether a directory holds a store, damaged or not.
func Exists(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, datadir.MetaFile))
	return err == nil
}
