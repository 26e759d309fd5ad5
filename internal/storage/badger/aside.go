package badger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/hessonite/kv/internal/disk"
)

// With Options.SetAside, a store that cannot be used moves into a folder of its own directory, and
// an empty one takes its place. The folder may be all that is left of some writes, so the engine
// never removes it. It is not a sibling of the directory, because that may be on another disk.
const asidePrefix = "damaged-"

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

// asideError is the damage for which a store was moved into dir.
type asideError struct {
	error
	dir string
}

func (e asideError) Unwrap() error { return e.error }

func (e asideError) Error() string {
	return strings.ReplaceAll(e.error.Error(), damagedRemedy, "") + "; it was moved to " + e.dir
}

func makeAside(dir string) (string, error) {
	return os.MkdirTemp(dir, asidePrefix+time.Now().UTC().Format("20060102T150405Z-"))
}

// setAside moves everything of a store that is not open into a new folder, and returns its path.
//
// If it is interrupted, the next Open finds a damaged store again. META moves last, because until
// then it says whose directory this is.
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
	for _, name := range append(names, currentFile, metaFile) {
		err := fsys.Rename(filepath.Join(dir, name), filepath.Join(to, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return "", err
		}
	}
	return to, errors.Join(fsys.Sync(to), fsys.Sync(dir))
}

// keepAside moves a closed database that was the base into a new folder, as a store of its own.
func (d *directory) keepAside(c *content) error {
	to, err := makeAside(d.path)
	if err != nil {
		return err
	}
	name := filepath.Base(c.dir)
	if err := d.fs.Rename(c.dir, filepath.Join(to, name)); err != nil {
		return err
	}
	d.mu.Lock()
	m := d.meta
	d.mu.Unlock()
	m.File, m.Files, m.Ends, m.Openings = isCopy, nil, nil, nil
	aside := &directory{path: to, fs: d.fs}
	if err := errors.Join(aside.write(m), aside.setCurrent(name)); err != nil {
		return fmt.Errorf("set %s aside: %w", c.dir, err)
	}
	return nil
}
