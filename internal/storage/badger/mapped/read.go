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
			err = fmt.Errorf("%w: %s %w: %v", storage.ErrDisk, path, ErrFault, cause)
		}
		err = errors.Join(err, data.Close())
	}()
	return f(data)
}
