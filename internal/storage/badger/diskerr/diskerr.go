package diskerr

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"syscall"

	"github.com/hessonite/kv/internal/storage"
)

// Explain gives an error of the operating system its kind and a hint. It returns other errors as
// they are.
func Explain(dir string, err error) error {
	// Badger turns some errors into text.
	says := func(errno syscall.Errno) bool {
		return errors.Is(err, errno) || strings.Contains(err.Error(), errno.Error())
	}
	switch {
	case err == nil || errors.Is(err, storage.ErrDisk) ||
		errors.Is(err, storage.ErrDamaged) || errors.Is(err, storage.ErrLocked):
		return err
	case says(syscall.ENOSPC), says(syscall.EDQUOT):
		return fmt.Errorf("%w: the disk of %s is full; free some space: %w",
			storage.ErrDisk, dir, err)
	case says(syscall.EROFS):
		return fmt.Errorf("%w: %s is on a read-only file system; mount it for writing (it may "+
			"have been remounted after a fault): %w",
			storage.ErrDisk, dir, err)
	case errors.Is(err, fs.ErrPermission), says(syscall.EACCES), says(syscall.EPERM):
		return fmt.Errorf("%w: this process may not write to %s; give its user the directory: %w",
			storage.ErrDisk, dir, err)
	case says(syscall.EIO):
		return fmt.Errorf("%w: the disk of %s does not work; replace it, and let the node sync "+
			"anew: %w",
			storage.ErrDisk, dir, err)
	case says(syscall.ENOTDIR):
		return fmt.Errorf("%w: %s is not a directory; name another one: %w",
			storage.ErrDisk, dir, err)
	case says(syscall.EMFILE), says(syscall.ENFILE):
		return fmt.Errorf("%w: too many open files; raise the limit (ulimit -n): %w",
			storage.ErrDisk, err)
	case says(syscall.ENOMEM) && strconv.IntSize == 32:
		return fmt.Errorf("%w: a 32-bit process cannot map the files of %s, which it can up to "+
			"about 1 GiB; open the directory with a 64-bit build: %w", storage.ErrDisk, dir, err)
	case says(syscall.ENOMEM), says(syscall.EAGAIN):
		return fmt.Errorf("%w: this process cannot map the files of %s; raise its limits of "+
			"memory (ulimit -v, vm.max_map_count): %w", storage.ErrDisk, dir, err)
	case says(syscall.EFBIG):
		return fmt.Errorf("%w: a file in %s may not grow; raise the limit (ulimit -f): %w",
			storage.ErrDisk, dir, err)
	case says(syscall.ENODEV):
		return fmt.Errorf("%w: the file system of %s cannot map files; use another one: %w",
			storage.ErrDisk, dir, err)
	}
	return err
}

// Damaged returns the error for a database that cannot be repaired here.
func Damaged(f string, args ...any) error {
	return fmt.Errorf("%w: "+f+Remedy, append([]any{storage.ErrDamaged}, args...)...)
}

// Remedy does not advise to remove anything: the directory may be the only copy.
const Remedy = "; keep the directory, and sync or restore the node into an empty one"

// FromOpen returns the error for a database that Badger did not open although its files have
// passed all checks.
func FromOpen(dir string, err error) error {
	if strings.Contains(err.Error(), "Another process is using this Badger database") {
		return fmt.Errorf("%w by another process; stop that one: %w", storage.ErrLocked, err)
	}
	if err = Explain(dir, err); errors.Is(err, storage.ErrDisk) {
		return err
	}
	return Damaged("%w", err)
}
