//go:build !unix || aix || solaris

package presence

import (
	"errors"
	"io/fs"
	"os"
)

// tryLock fails, because these systems have no flock.
func tryLock(*os.File, lockMode) error { return errors.ErrUnsupported }

// release closes a file that was not written.
func release(f *os.File) { _ = f.Close() }

// ownerOf does not know the owner of a file on these systems.
func ownerOf(fs.FileInfo) (user int, isKnown bool) { return 0, false }
