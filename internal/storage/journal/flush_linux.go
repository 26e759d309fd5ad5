package journal

import (
	"errors"
	"os"
	"syscall"
)

// syncData is fdatasync.
func syncData(file *os.File) error {
	conn, err := file.SyscallConn()
	if err != nil {
		return err
	}
	var failure error
	err = conn.Control(func(fd uintptr) {
		failure = syscall.Fdatasync(int(fd))
		for errors.Is(failure, syscall.EINTR) {
			failure = syscall.Fdatasync(int(fd))
		}
	})
	if failure != nil {
		return &os.PathError{Op: "sync", Path: file.Name(), Err: failure}
	}
	return err
}
