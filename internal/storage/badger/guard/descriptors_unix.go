//go:build unix && !aix && !solaris

package guard

import (
	"math"
	"os"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"
)

// spare returns nil if n more files can be opened, and EMFILE or ENFILE if not. To find out, it may
// take that many descriptors for a moment.
func spare(f *os.File, n int) (err error) {
	if highestAreFree(n) {
		return nil
	}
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

// highestAreFree reports whether the n highest descriptors that the process may have are all
// closed. That takes two system calls instead of 2n, and holds in any process far from its limit.
func highestAreFree(n int) bool {
	var limit unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) != nil || runtime.GOOS != "linux" ||
		limit.Cur > math.MaxInt32 || int(limit.Cur) < n { // other systems may have a lower limit
		return false
	}
	fds := make([]unix.PollFd, n)
	for i := range fds {
		fds[i].Fd = int32(int(limit.Cur) - 1 - i)
	}
	_, err := unix.Poll(fds, 0)
	isOpen := func(fd unix.PollFd) bool { return fd.Revents != unix.POLLNVAL }
	return err == nil && !slices.ContainsFunc(fds, isOpen)
}
