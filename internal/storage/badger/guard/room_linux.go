package guard

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate gives a part of a file its blocks, as far as the file reaches. It reports only a lack of
// space and a failed disk: not every file system can allocate, and Badger can write without.
func allocate(path string, from, to int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if isFatal(err) {
		return err
	} else if err != nil {
		return nil
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil {
		to = min(to, info.Size())
	}
	for err = unix.EINTR; from < to && errors.Is(err, unix.EINTR); {
		err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, from, to-from)
	}
	if isFatal(err) {
		return &os.PathError{Op: "allocate", Path: path, Err: err}
	}
	return nil
}

func isFatal(err error) bool {
	return errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) ||
		errors.Is(err, unix.EIO) || errors.Is(err, unix.EROFS)
}
