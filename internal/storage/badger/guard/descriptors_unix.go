//go:build unix && !aix && !solaris

package guard

import (
	"os"

	"golang.org/x/sys/unix"
)

// spare returns nil if n more files can be opened, and EMFILE or ENFILE if not. To find out, it
// takes that many descriptors for a moment.
func spare(f *os.File, n int) (err error) {
	var fds []int
	for range n {
		var fd int
		if fd, err = unix.FcntlInt(f.Fd(), unix.F_DUPFD_CLOEXEC, 0); err != nil {
			break
		}
		fds = append(fds, fd)
	}
	for _, fd := range fds {
		_ = unix.Close(fd)
	}
	return err
}
