package transport

import (
	"net"
	"syscall"

	"github.com/hessonite/kv/internal/clock/sched"
)

// socket is a TCP connection that loses less time in a starved process. It lies beneath TLS. Like
// package sched, it allocates nothing while it is in use.
type socket struct {
	*net.TCPConn
	poller *sched.Poller
	data   *sched.Waiter // a read would return at once
	// hasSpace reports whether a frame of maxDirect bytes can be written without waiting. Only the
	// goroutine whose turn it is to write may call it.
	hasSpace func() bool
}

// maxDirect is the size of the largest frame that fits into any socket that is writable, with
// header and encryption.
const maxDirect = 1900

// newSocket wraps a connection, if it is one that can be polled.
func newSocket(c net.Conn, p *sched.Poller) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok || !canPoll {
		return c
	}
	fd, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	return &socket{tcp, p, sched.NewWaiter(dataCheck(fd)), spaceCheck(fd)}
}

// Read implements net.Conn.
func (s *socket) Read(b []byte) (int, error) {
	s.poller.Wait(s.data)
	return s.TCPConn.Read(b)
}

// dataCheck returns a function that reports whether a read would return at once: with data, or
// because the deadline has passed or the connection has ended.
func dataCheck(c syscall.RawConn) func() bool {
	ready := false
	look := func(fd uintptr) bool {
		ready = readable(fd)
		return true
	}
	return func() bool { return c.Read(look) != nil || ready }
}

func spaceCheck(c syscall.RawConn) func() bool {
	ready := false
	look := func(fd uintptr) { ready = writable(fd) }
	return func() bool { return c.Control(look) == nil && ready }
}
