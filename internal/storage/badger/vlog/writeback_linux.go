package vlog

import (
	"os"

	"golang.org/x/sys/unix"
)

// HugePage is the largest piece in which the kernel usually caches a file.
const HugePage = 2 << 20

// StartWriteBack lets the kernel write out a file that is filled up to end, and does not wait. It
// leaves out the last page, which is about to change again.
func StartWriteBack(f *os.File, end int64) error {
	if end <= HugePage {
		return nil
	}
	// A flag that waits would also collect errors. Those are for Badger's flush.
	return unix.SyncFileRange(int(f.Fd()), 0, end-HugePage, unix.SYNC_FILE_RANGE_WRITE)
}

// CacheAhead lets the kernel prepare size bytes of pages after end, as huge ones if it can.
// Otherwise it would allocate and clear each page in the middle of a commit. CacheAhead does so
// only on ext4, where that is known to help and takes no space on the disk.
func CacheAhead(f *os.File, end int64, size int) {
	var fs unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &fs) != nil || fs.Type != unix.EXT4_SUPER_MAGIC {
		return
	}
	from := (end/HugePage + 1) * HugePage
	m, err := unix.Mmap(int(f.Fd()), from, size, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return
	}
	// Only the kernel touches the mapping, so a file that was cut meanwhile raises no signal.
	_ = unix.Madvise(m, unix.MADV_HUGEPAGE)
	_ = unix.Madvise(m, unix.MADV_POPULATE_READ)
	_ = unix.Munmap(m)
}
