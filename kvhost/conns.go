package kvhost

import (
	"net"
	"net/http"
	"sync"
)

// connSet is a listener that knows its open connections. http.Server.Shutdown is not enough for a
// stop: it waits five seconds for a connection that has sent nothing, as browsers open them ahead
// of time, and it forgets a connection that a handler has taken over, such as a WebSocket.
type connSet struct {
	net.Listener // of TCP

	mu     sync.Mutex
	states map[net.Conn]http.ConnState
}

func newConnSet(l net.Listener) *connSet {
	return &connSet{Listener: l, states: map[net.Conn]http.ConnState{}}
}

// Accept implements net.Listener.
func (s *connSet) Accept() (net.Conn, error) {
	c, err := s.Listener.Accept()
	if err != nil {
		return nil, err
	}
	tracked := &trackedConn{c.(*net.TCPConn), s}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.states[tracked] = http.StateNew
	return tracked, nil
}

// note is the server's ConnState.
func (s *connSet) note(c net.Conn, state http.ConnState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, open := s.states[c]; open {
		s.states[c] = state
	}
}

// in returns the open connections that are in a state.
func (s *connSet) in(state http.ConnState) (conns []net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c, its := range s.states {
		if its == state {
			conns = append(conns, c)
		}
	}
	return conns
}

func (s *connSet) closeAll(state http.ConnState) {
	for _, c := range s.in(state) {
		_ = c.Close() // its owner may just have closed it
	}
}

// trackedConn leaves its set when it is closed. The server does not report that after a hijack.
type trackedConn struct {
	*net.TCPConn
	set *connSet
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.set.mu.Lock()
	delete(c.set.states, c)
	c.set.mu.Unlock()
	return c.TCPConn.Close()
}
