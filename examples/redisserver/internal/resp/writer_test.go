package resp

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
)

// lateConn takes what is written at the moment at which the watchdog gives the answer up.
type lateConn struct {
	net.Conn
	busy *Busy
}

func (l lateConn) Write(b []byte) (int, error) {
	l.busy.doing.Store(l.busy.doing.Load() | expired)
	return len(b), nil
}

// TestAnswerTakenAtTheLastMoment: its client is left all the same, since the connection has no time
// for the next one.
func TestAnswerTakenAtTheLastMoment(t *testing.T) {
	var b Busy
	w := NewWriter(lateConn{busy: &b}, &b, new(atomic.Int64))
	w.OK()
	if err := w.Flush(); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("flush: %v", err)
	}
	if n := b.doing.Load(); n != 0 {
		t.Errorf("still at %d", n)
	}
}
