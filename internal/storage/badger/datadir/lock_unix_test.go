//go:build unix && !aix && !solaris

package datadir

import (
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// A process that is being started while a store is closed has a copy of the lock's file until it
// runs its program. The directory can be opened again all the same.
func TestLockEndsWhileAProcessStarts(t *testing.T) {
	path := filepath.Join(t.TempDir(), LockFile)
	f, err := lock(path)
	check(t, err)
	child, err := unix.Dup(int(f.Fd()))
	check(t, err)
	defer unix.Close(child)
	check(t, Unlock(f))
	if f, err = lock(path); err != nil {
		t.Fatal(err)
	}
	check(t, Unlock(f))
}
