//go:build unix

package transport

import "golang.org/x/sys/unix"

const canPoll = true

// readable reports whether a read would return at once. In doubt it says so, and the read decides.
func readable(fd uintptr) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
	return n > 0 || err != nil && err != unix.EINTR
}

// writable reports whether the socket has space.
func writable(fd uintptr) bool {
	p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLOUT}}
	_, err := unix.Poll(p, 0)
	return err == nil && p[0].Revents == unix.POLLOUT
}
