//go:build unix && !aix && !solaris

package presence

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
)

// tryLock locks a file without waiting.
func tryLock(f *os.File, mode lockMode) error {
	how := syscall.LOCK_SH
	if mode == exclusive {
		how = syscall.LOCK_EX
	}
	err := syscall.Flock(int(f.Fd()), how|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return errHeld
	}
	return err
}

// release unlocks and closes a file that was not written. Closing is not enough: a child process
// that is just being started has a copy of the descriptor for a moment.
func release(f *os.File) {
	_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN)
	_ = f.Close()
}

// ownerOf returns the user ID that owns a file.
func ownerOf(info fs.FileInfo) (user int, isKnown bool) {
	stat, isKnown := info.Sys().(*syscall.Stat_t)
	if !isKnown {
		return 0, false
	}
	return int(stat.Uid), true
}
