//go:build unix && !aix && !solaris

package raftstore

import (
	"os"

	"golang.org/x/sys/unix"
)

// unlock releases the lock of a file. Otherwise bbolt's memory map would keep it after the file is
// closed.
func unlock(f *os.File) { _ = unix.Flock(int(f.Fd()), unix.LOCK_UN) }
