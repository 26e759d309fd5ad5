package resp

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
)

// lateConn completes a write just as the watchdog expires it.
type lateConn struct {
	net.Conn
	busy *Busy
}

func (l lateConn) Write(b []byte) (int, error) {
	l.busy.doing.Store(l.busy.doing.Load() | expired)
	return len(b), nil
}

// The client is dropped all the same, because the deadline of its connection has passed.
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
