//go:build !unix || aix || solaris

package datadir

import (
	"errors"
	"io/fs"
	"math"
	"os"
)

// lock only opens the file. On these systems nothing keeps another process out, because Badger's
// own lock is off.
func lock(path string) (*os.File, error) { return os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600) }

// Unlock closes the file.
func Unlock(f *os.File) error { return f.Close() }

// TakenBytes returns the length of a file. These systems do not say how much of the disk it takes.
func TakenBytes(info fs.FileInfo) int64 { return info.Size() }

// FreeBytes returns an error: these systems do not say.
func FreeBytes(string) (int64, error) { return math.MaxInt64, errors.ErrUnsupported }
