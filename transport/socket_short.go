//go:build linux && !race

package transport

import (
	"io"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Package net tells the scheduler of each system call, in case it blocks. If the call is not back
// after 20 µs, another thread takes the processor over. On a busy machine even a short call may
// take that long, although calls on these sockets never block. So short calls bypass the scheduler,
// and only the waits between them go through package net.
//
// The race detector must see that a read follows a write, so a build with it leaves this out.

// maxShort is the most bytes that a short call moves. Nothing can interrupt it.
const maxShort = 16 << 10

// shortCalls makes the short reads, or the short writes, of a socket. One goroutine at a time may
// use it.
type shortCalls struct {
	number uintptr
	name   string
	wait   func(try func(fd uintptr) bool) error
	try    func(fd uintptr) bool // c.call, made once
	buf    []byte
	n      int
	errno  syscall.Errno
}

func newShortCalls(c syscall.RawConn) (reads, writes *shortCalls) {
	reads = &shortCalls{number: unix.SYS_READ, name: "read", wait: c.Read}
	writes = &shortCalls{number: unix.SYS_WRITE, name: "write", wait: c.Write}
	reads.try, writes.try = reads.call, writes.call
	return reads, writes
}

// call reports whether the socket was ready.
func (c *shortCalls) call(fd uintptr) bool {
	for {
		n, _, errno := unix.RawSyscall(c.number, fd, uintptr(unsafe.Pointer(&c.buf[0])),
			uintptr(len(c.buf)))
		if errno != unix.EINTR {
			c.n, c.errno = int(n), errno
			return errno != unix.EAGAIN
		}
	}
}

// move moves at least one byte of b, or fails.
func (c *shortCalls) move(b []byte) (int, error) {
	c.buf = b
	err := c.wait(c.try)
	switch c.buf = nil; {
	case err != nil:
		return 0, err
	case c.errno != 0:
		return 0, os.NewSyscallError(c.name, c.errno)
	case c.n == 0:
		return 0, io.EOF
	}
	return c.n, nil
}
