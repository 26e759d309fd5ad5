package transport

import (
	"net"
	"syscall"
)

// socket is a TCP connection that loses less time in a starved process. It lies beneath TLS.
type socket struct {
	*net.TCPConn
	fd     syscall.RawConn
	delays *delays
}

// newSocket wraps a connection, if it is one that can be polled.
func newSocket(c net.Conn, d *delays) net.Conn {
	if tcp, ok := c.(*net.TCPConn); ok && canPoll {
		if fd, err := tcp.SyscallConn(); err == nil {
			return &socket{tcp, fd, d}
		}
	}
	return c
}

// Read implements net.Conn.
func (s *socket) Read(b []byte) (int, error) {
	if s.delays.meter.Starved() {
		s.delays.poller.Wait(s.hasData)
	}
	return s.TCPConn.Read(b)
}

// hasData reports whether a read would return at once, with data or with an error.
func (s *socket) hasData() (ready bool) {
	err := s.fd.Read(func(fd uintptr) bool {
		ready = readable(fd)
		return true
	})
	return ready || err != nil
}

// maxDirect is the size of the largest frame that fits into any socket that is writable, with
// header and encryption.
const maxDirect = 1900

// hasRoom reports whether a frame of maxDirect bytes can be written without waiting.
func (s *socket) hasRoom() (ready bool) {
	return s.fd.Control(func(fd uintptr) { ready = writable(fd) }) == nil && ready
}
