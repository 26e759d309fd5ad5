package testkit

import (
	"os"

	"golang.org/x/sys/unix"
)

// keepFilesInMemory makes t.TempDir use /dev/shm, also in child processes.
//
// It does nothing if TMPDIR is set, or if /dev/shm is small, as it is in most containers.
func keepFilesInMemory() {
	const dir, enough = "/dev/shm", 4 << 30
	var fs unix.Statfs_t
	if os.Getenv("TMPDIR") != "" || unix.Statfs(dir, &fs) != nil {
		return
	}
	if fs.Bavail*uint64(fs.Bsize) >= enough && unix.Access(dir, unix.W_OK) == nil {
		_ = os.Setenv("TMPDIR", dir) // if that fails, the tests only take longer
	}
}
