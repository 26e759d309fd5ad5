package diskerr

import (
	"errors"
	"syscall"
	"testing"

	"github.com/hessonite/kv/internal/storage"
)

// A limit of the process says nothing about the store. It may be the same on all hosts, and each of
// them would set a sound store aside. Badger passes on only the text of such an error.
func TestLimitIsNoDamage(t *testing.T) {
	for _, errno := range []error{syscall.ENOMEM, syscall.EAGAIN, syscall.EFBIG, syscall.ENODEV} {
		err := FromOpen("dir", errors.New("while opening file: 000001.vlog err: "+errno.Error()))
		if errors.Is(err, storage.ErrDamaged) || !errors.Is(err, storage.ErrDisk) {
			t.Errorf("%v counts as: %v", errno, err)
		}
	}
}
