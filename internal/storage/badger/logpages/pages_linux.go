package logpages

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// cache lets the kernel cache a range in single pages. That takes no space on the disk.
func cache(f *os.File, from, to int64) error {
	for ; from < to; from += step { // the kernel may cut a longer range short
		if err := unix.Fadvise(int(f.Fd()), from, step, unix.FADV_WILLNEED); err != nil {
			return err
		}
	}
	return nil
}

// allocate is cache, and also marks the pages as changed. So the next flush gives them their
// blocks, all at once. Kernels before 5.14 only cache them.
func allocate(f *os.File, from, to int64) error {
	if err := cache(f, from, to); err != nil {
		return err
	}
	m, err := unix.Mmap(int(f.Fd()), from, int(to-from), unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_SHARED)
	if err != nil {
		return err
	}
	// Only the kernel touches the mapping, so a full disk raises no signal.
	return errors.Join(unix.Madvise(m, unix.MADV_RANDOM),
		unix.Madvise(m, unix.MADV_POPULATE_WRITE), unix.Munmap(m))
}
