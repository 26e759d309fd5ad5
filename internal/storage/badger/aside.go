package badger

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/disk"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/badger/progress"
)

// With Options.SetAside, a store that cannot be used moves into a folder of its own directory, and
// an empty one takes its place. The folder may be all that is left of some writes, so the engine
// never removes it. It is not a sibling of the directory, because that may be on another disk.
const asidePrefix = "damaged-"

// damageMark is a file in a damaged database that is about to be replaced. Without it, Open would
// take the database for a leftover of a sync, and remove it.
const damageMark = "DAMAGED"

func markDamaged(fsys disk.FS, database string) error {
	return disk.Replace(fsys, filepath.Join(database, damageMark), nil)
}

// mayBeMarked also reports true if the disk does not say.
func mayBeMarked(database string) bool {
	_, err := os.Lstat(filepath.Join(database, damageMark))
	return isDatabase(filepath.Base(database)) && !errors.Is(err, os.ErrNotExist)
}

func isDatabase(name string) bool {
	_, n := ours(name)
	return n > 0 && strings.HasPrefix(name, storePrefix)
}

// Asides returns the folders into which damaged stores of a node's directory were moved.
func Asides(dir string) (paths []string) {
	list, _ := os.ReadDir(dir) // a directory that cannot be read has none that could be used
	for _, f := range list {
		if strings.HasPrefix(f.Name(), asidePrefix) {
			paths = append(paths, filepath.Join(dir, f.Name()))
		}
	}
	return paths
}

// AsidePoint returns the last commit point that a store in a folder of Asides had noted. It returns
// false if that is not known for all that the folder holds.
func AsidePoint(folder string) (storage.CommitPoint, bool) {
	list, err := os.ReadDir(folder)
	list = slices.DeleteFunc(list, func(f os.DirEntry) bool { return !isDatabase(f.Name()) })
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
		if damaged = damaged || mayBeMarked(path); strings.HasPrefix(f.Name(), asidePrefix) {
			folders = append(folders, path)
		}
	}
	if damaged {
		folder, err := setAside(from, fsys)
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

func makeAside(dir string) (string, error) {
	return os.MkdirTemp(dir, asidePrefix+time.Now().UTC().Format("20060102T150405Z-"))
}

// setAside moves everything of a store that is not open into a new folder, and returns its path.
//
// If the process dies meanwhile, the next Open finds a damaged store again, and moves the rest into
// a second folder. META moves last, because until then it says whose directory this is.
func setAside(dir string, fsys disk.FS) (to string, err error) {
	held, err := lock(filepath.Join(dir, lockFile))
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, unlock(held)) }()
	list, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	if to, err = makeAside(dir); err != nil {
		return "", err
	}
	var names []string
	for _, f := range list {
		if _, n := ours(f.Name()); n > 0 {
			names = append(names, f.Name())
		}
	}
	names = append(names, currentFile, metaFile)
	if err := moveAll(fsys, dir, to, names); err != nil {
		// Keep the store in one piece. Remove fails unless everything is back.
		slices.Reverse(names)
		return "", errors.Join(err, moveAll(fsys, to, dir, names), fsys.Remove(to))
	}
	return to, nil
}

// moveAll durably moves those of the files that exist.
func moveAll(fsys disk.FS, from, to string, names []string) error {
	for _, name := range names {
		err := fsys.Rename(filepath.Join(from, name), filepath.Join(to, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return errors.Join(fsys.Sync(to), fsys.Sync(from))
}

// keepAside moves a closed database that was the base into a new folder, as a store of its own. The
// database moves last. So it is in a complete folder, or where the next Open finds its mark.
func (d *directory) keepAside(name string) error {
	to, err := makeAside(d.path)
	if err != nil {
		return err
	}
	d.mu.Lock()
	m := d.meta
	d.mu.Unlock()
	m.File, m.Files, m.Ends, m.Openings = isCopy, nil, nil, nil
	aside := &directory{path: to, fs: d.fs}
	if err := errors.Join(aside.write(m), aside.setCurrent(name), d.fs.Sync(d.path)); err != nil {
		return errors.Join(err, d.fs.RemoveAll(to))
	}
	return moveAll(d.fs, d.path, to, []string{name})
}
