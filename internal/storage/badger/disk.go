package badger

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/hessonite/kv/internal/storage"
)

// diskError gives an error of the operating system its kind and a hint. It returns other errors as
// they are.
func diskError(dir string, err error) error {
	// Badger turns some errors into text.
	says := func(errno syscall.Errno) bool {
		return errors.Is(err, errno) || strings.Contains(err.Error(), errno.Error())
	}
	switch {
	case err == nil || errors.Is(err, storage.ErrDisk) ||
		errors.Is(err, storage.ErrDamaged) || errors.Is(err, storage.ErrLocked):
		return err
	case says(syscall.ENOSPC), says(syscall.EDQUOT):
		return fmt.Errorf("%w: the disk of %s is full; free some space: %w", storage.ErrDisk, dir, err)
	case says(syscall.EROFS):
		return fmt.Errorf("%w: %s is on a read-only file system; mount it for writing (it may have been remounted after a fault): %w",
			storage.ErrDisk, dir, err)
	case errors.Is(err, fs.ErrPermission), says(syscall.EACCES), says(syscall.EPERM):
		return fmt.Errorf("%w: this process may not write to %s; give its user the directory: %w",
			storage.ErrDisk, dir, err)
	case says(syscall.EIO):
		return fmt.Errorf("%w: the disk of %s does not work; replace it, and let the node sync anew: %w",
			storage.ErrDisk, dir, err)
	case says(syscall.ENOTDIR):
		return fmt.Errorf("%w: %s is not a directory; name another one: %w", storage.ErrDisk, dir, err)
	case says(syscall.EMFILE), says(syscall.ENFILE):
		return fmt.Errorf("%w: too many open files; raise the limit (ulimit -n): %w", storage.ErrDisk, err)
	case says(syscall.ENOMEM), says(syscall.EAGAIN):
		return fmt.Errorf("%w: this process cannot map the files of %s; raise its limits of memory "+
			"(ulimit -v, vm.max_map_count): %w", storage.ErrDisk, dir, err)
	case says(syscall.EFBIG):
		return fmt.Errorf("%w: a file in %s may not grow; raise the limit (ulimit -f): %w",
			storage.ErrDisk, dir, err)
	case says(syscall.ENODEV):
		return fmt.Errorf("%w: the file system of %s cannot map files; use another one: %w",
			storage.ErrDisk, dir, err)
	}
	return err
}

// syncFiles flushes everything that was committed. Badger's own Sync leaves out the log of a
// memtable that is no longer written to.
func (c *content) syncFiles() error {
	if c.dir == "" {
		return nil
	}
	list, err := os.ReadDir(c.dir)
	if err != nil {
		return err
	}
	for _, f := range list {
		if ext := filepath.Ext(f.Name()); ext != ".mem" && ext != ".vlog" {
			continue // Badger flushes tables when it makes them
		}
		err := c.hooks.fs().Sync(filepath.Join(c.dir, f.Name()))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := c.hooks.fs().Sync(c.dir); err != nil {
		return err
	}
	return c.hooks.at("flushed")
}

// flush flushes everything that was committed. If that fails, data may be lost, and the next flush
// may succeed all the same. So nothing more is committed. A file that could not even be opened,
// because too many are open, can be flushed later.
func (e *Engine) flush(c *content) error {
	err := c.syncFiles()
	if err == nil {
		return nil
	}
	tooMany := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
	err = fmt.Errorf("flush %s: %w", c.dir, diskError(e.o.Dir, err))
	if !tooMany {
		e.fail(err)
	}
	return err
}
