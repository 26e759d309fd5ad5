package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/disk"
)

// With Options.SetAside, a store that cannot be used moves into a folder of its own directory, and
// an empty one takes its place. The folder may be all that is left of some writes, so the engine
// never removes it. It is not a sibling of the directory, because that may be on another disk.
const AsidePrefix = "damaged-"

// damageMark is a file in a damaged database that is about to be replaced. Without it, Open would
// take the database for a leftover of a sync, and remove it.
const damageMark = "DAMAGED"

// MarkDamaged marks a database, so that Open sets it aside instead of removing it.
func MarkDamaged(fsys disk.FS, database string) error {
	return disk.Replace(fsys, filepath.Join(database, damageMark), nil)
}

// MayBeMarked also reports true if the disk does not say.
func MayBeMarked(database string) bool {
	_, err := os.Lstat(filepath.Join(database, damageMark))
	return IsDatabase(filepath.Base(database)) && !errors.Is(err, os.ErrNotExist)
}

// IsDatabase reports whether a name in the directory is that of a database.
func IsDatabase(name string) bool {
	_, n := ParseName(name)
	return n > 0 && strings.HasPrefix(name, StorePrefix)
}

func makeAside(dir string) (string, error) {
	return os.MkdirTemp(dir, AsidePrefix+time.Now().UTC().Format("20060102T150405Z-"))
}

// SetAside moves everything of a store that is not open into a new folder, and returns its path.
//
// If the process dies meanwhile, the next Open finds a damaged store again, and moves the rest into
// a second folder. META moves last, because until then it says whose directory this is.
func SetAside(dir string, fsys disk.FS) (to string, err error) {
	held, err := lock(filepath.Join(dir, LockFile))
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, Unlock(held)) }()
	list, err := os.ReadDir(dir)
	if err != nil {
		return "", err
	}
	if to, err = makeAside(dir); err != nil {
		return "", err
	}
	var names []string
	for _, f := range list {
		if _, n := ParseName(f.Name()); n > 0 {
			names = append(names, f.Name())
		}
	}
	names = append(names, CurrentFile, MetaFile)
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

// KeepAside moves a closed database that was the base into a new folder, as a store of its own. The
// database moves last. So it is in a complete folder, or where the next Open finds its mark.
func (d *Dir) KeepAside(name string) error {
	to, err := makeAside(d.Path)
	if err != nil {
		return err
	}
	d.mu.Lock()
	m := d.Meta
	d.mu.Unlock()
	m.File = isCopy
	m.Files = nil
	m.Ends = nil
	m.Openings = nil
	aside := &Dir{Path: to, FS: d.FS}
	if err := errors.Join(aside.WriteMeta(m), aside.SetCurrent(name),
		d.FS.Sync(d.Path)); err != nil {
		return errors.Join(err, d.FS.RemoveAll(to))
	}
	return moveAll(d.FS, d.Path, to, []string{name})
}
