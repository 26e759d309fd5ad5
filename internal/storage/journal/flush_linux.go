package journal

import (
	"errors"
	"os"
	"syscall"

	"github.com/hessonite/kv/internal/disk"
)

// flushData flushes the content and the length of a segment, but not the time of its last change.
// That time would cost each flush a commit of the file system's own journal, and nothing reads it.
func flushData(f disk.File) error {
	file, ok := f.(*os.File)
	if !ok {
		return f.Sync()
	}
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
