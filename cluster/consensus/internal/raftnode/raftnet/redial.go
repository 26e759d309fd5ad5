package raftnet

import (
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
)

// redialConn is a connection that Raft keeps for its next request, perhaps for days. The peer may
// have restarted in the meantime, and a failed request for a vote costs an election. So if the
// connection turns out to be broken when a request begins, redialConn replaces it by a new one.
type redialConn struct {
	dial func(timeout time.Duration) (net.Conn, error)
	part time.Duration // the time for PartSize bytes

	mu      sync.Mutex // not held while anything is read, written or dialled
	conn    net.Conn
	until   time.Time // the deadline; zero: none
	between bool      // an answer was read since the last write, so the next write begins a request
	closed  bool
}

var _ net.Conn = (*redialConn)(nil)

// Dial implements raft.StreamLayer.
func (l *Layer) Dial(a raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	dial := func(timeout time.Duration) (net.Conn, error) {
		return l.dialAnywhere(serverid.Address(a), timeout)
	}
	c, err := dial(timeout)
	if err != nil {
		return nil, err
	}
	return &redialConn{conn: c, dial: dial, part: l.env.PartTimeout}, nil
}

func (l *redialConn) now() net.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.conn
}

func (l *redialConn) Read(p []byte) (int, error) {
	n, err := l.now().Read(p)
	if n > 0 {
		l.mu.Lock()
		l.between = true
		l.mu.Unlock()
	}
	return n, err
}

func (l *redialConn) Write(p []byte) (int, error) {
	l.mu.Lock()
	c, first := l.conn, l.between
	l.between = false
	// Raft gives each request the same time, however many entries it carries. On a slow link the
	// same entries would be sent again for ever.
	if !l.until.IsZero() {
		l.until = l.until.Add(time.Duration(float64(l.part) * float64(len(p)) / PartSize))
		_ = c.SetDeadline(l.until)
	}
	l.mu.Unlock()
	n, err := c.Write(p)
	if err == nil || n > 0 || !first || !l.replace(c) {
		return n, err
	}
	return l.now().Write(p)
}

// replace replaces a broken connection by a new one.
func (l *redialConn) replace(broken net.Conn) bool {
	l.mu.Lock()
	until := l.until
	l.mu.Unlock()
	timeout := helloTimeout
	if !until.IsZero() {
		timeout = time.Until(until)
	}
	if timeout <= 0 {
		return false
	}
	c, err := l.dial(timeout)
	if err != nil {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		_ = c.Close()
		return false
	}
	_ = broken.Close()
	_ = c.SetDeadline(l.until)
	l.conn = c
	return true
}

func (l *redialConn) Close() error {
	l.mu.Lock()
	l.closed = true
	c := l.conn
	l.mu.Unlock()
	return c.Close()
}

func (l *redialConn) SetDeadline(t time.Time) error {
	l.mu.Lock()
	l.until = t
	c := l.conn
	l.mu.Unlock()
	return c.SetDeadline(t)
}

func (l *redialConn) SetReadDeadline(t time.Time) error  { return l.now().SetReadDeadline(t) }
func (l *redialConn) SetWriteDeadline(t time.Time) error { return l.now().SetWriteDeadline(t) }
func (l *redialConn) LocalAddr() net.Addr                { return l.now().LocalAddr() }
func (l *redialConn) RemoteAddr() net.Addr               { return l.now().RemoteAddr() }
