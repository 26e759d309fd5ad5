package guard

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate gives a part of a file its blocks, as far as the file reaches. It reports only a lack of
// space: not every file system can allocate, and Badger can write all the same.
func allocate(path string, from, to int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil {
		to = min(to, info.Size())
	}
	for err = unix.EINTR; from < to && errors.Is(err, unix.EINTR); {
		err = unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, from, to-from)
	}
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return &os.PathError{Op: "allocate", Path: path, Err: err}
	}
	return nil
}
