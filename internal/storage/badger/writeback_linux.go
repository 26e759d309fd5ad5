package badger

import (
	"os"

	"golang.org/x/sys/unix"
)

// hugePage is the largest piece in which the kernel usually caches a file.
const hugePage = 2 << 20

// startWriteBack lets the kernel write out a file that is filled up to end, and does not wait. It
// leaves out the last page, which is about to change again.
func startWriteBack(f *os.File, end int64) error {
	if end <= hugePage {
		return nil
	}
	// A flag that waits would also collect errors. Those are for Badger's flush.
	return unix.SyncFileRange(int(f.Fd()), 0, end-hugePage, unix.SYNC_FILE_RANGE_WRITE)
}

// cacheAhead lets the kernel prepare the pages after end, as huge ones if it can. Otherwise it
// would allocate and clear each page in the middle of a commit. cacheAhead does so only on ext4,
// where that is known to help and takes no space on the disk.
func cacheAhead(f *os.File, end int64) {
	var fs unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &fs) != nil || fs.Type != unix.EXT4_SUPER_MAGIC {
		return
	}
	from := (end/hugePage + 1) * hugePage
	m, err := unix.Mmap(int(f.Fd()), from, 2*writeBackEvery, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return
	}
	// Only the kernel touches the mapping, so a file that was cut meanwhile raises no signal.
	_ = unix.Madvise(m, unix.MADV_HUGEPAGE)
	_ = unix.Madvise(m, unix.MADV_POPULATE_READ)
	_ = unix.Munmap(m)
}
