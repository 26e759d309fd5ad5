package mapped

import (
	"errors"
	"fmt"
	"runtime/debug"

	"github.com/hessonite/kv/internal/storage"
)

// ErrFault means that a page of a file cannot be read. It comes with storage.ErrDisk.
var ErrFault = errors.New("cannot be read")

// Read calls f with the content of a file, which is valid until f returns. If the disk does not
// deliver a page, or the file shrinks meanwhile, the error matches ErrFault.
func Read(path string, f func(data []byte) error) (err error) {
	data, err := Open(path)
	if err != nil {
		return err
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("%w: %s %w: %v", storage.ErrDisk, path, ErrFault, Describe(cause))
		}
		err = errors.Join(err, data.Close())
	}()
	return f(data)
}

// Describe returns the text for the value of a panic. The runtime calls each memory fault a nil
// pointer dereference, which would send an operator looking for a bug.
func Describe(cause any) string {
	if _, isFault := cause.(interface{ Addr() uintptr }); isFault {
		return "a file was cut short, or the disk does not deliver a part of it"
	}
	return fmt.Sprint(cause)
}
