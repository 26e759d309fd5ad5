package loop

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// Socket is a client's connection in a loop. Reads and writes do not block. A write that would
// block passes the lead on, and the socket then blocks like any connection until the turn is over.
type Socket struct {
	fd            int
	local, remote net.Addr
	turn          func() bool
	end           func()

	loop        *Loop
	home, muted bool // under the loop's mu: not in a turn; not polled

	turns, turnsSeen int // under the loop's mu: its turns, and those that EndIdle has seen

	// Of the goroutine whose turn it is.
	term  uint64 // in which it began
	leads bool   // the lead was not passed on
	away  int    // turns that it will still be away from the loop

	mu                          sync.Mutex
	file                        *os.File // for blocking calls; nil unless Block was called
	readDeadline, writeDeadline time.Time
}

// Leave passes the lead on. It is called before whatever may wait.
func (s *Socket) Leave() {
	if !s.leads {
		return
	}
	s.leads = false
	s.loop.mu.Lock()
	defer s.loop.mu.Unlock()
	if s.loop.term == s.term { // else the guard has taken it
		s.loop.passLocked()
	}
}

// moveOut gives the client this goroutine for some turns.
func (s *Socket) moveOut(c *caution) {
	if s.Block() == nil {
		s.away = c.stay()
	}
}

// BeginWrite comes before a write to the store. If such writes have been slow, the client moves
// out. It returns the start time if the leader runs the write, and otherwise the zero time.
func (s *Socket) BeginWrite() (since time.Time) {
	switch {
	case !s.leads:
		return time.Time{}
	case s.loop.writes.wary():
		s.moveOut(&s.loop.writes)
		return time.Time{}
	}
	return time.Now()
}

// EndWrite comes after the write, with the result of BeginWrite. It ignores the zero time.
func (s *Socket) EndWrite(since time.Time) {
	if !since.IsZero() {
		s.loop.writes.saw(time.Since(since) > slowWrite, slowWrites)
	}
}

// Block makes reads and writes wait, until the turn is over.
func (s *Socket) Block() error {
	s.Leave()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file != nil {
		return nil
	}
	f, err := fileOf(s.fd)
	if err != nil {
		return err
	}
	_ = f.SetReadDeadline(s.readDeadline)
	_ = f.SetWriteDeadline(s.writeDeadline)
	s.file = f
	return nil
}

// unblock undoes Block.
func (s *Socket) unblock() {
	if s.file == nil { // nobody else makes one
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.file.Close()
	s.file = nil
}

// Read returns ErrNotYet if nothing has arrived, unless Block was called.
func (s *Socket) Read(b []byte) (int, error) {
	if s.file != nil {
		return s.file.Read(b)
	}
	n, err := readNow(s.fd, b)
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// Write blocks if the send buffer has no space for all of b.
func (s *Socket) Write(b []byte) (int, error) {
	sent := 0
	for s.file == nil {
		n, err := writeNow(s.fd, b[sent:])
		if sent += n; err == ErrNotYet {
			if err = s.Block(); err != nil { // out of file descriptors
				err = s.waitWritable()
			}
		}
		if sent == len(b) || err != nil {
			return sent, err
		}
	}
	n, err := s.file.Write(b[sent:])
	return sent + n, err
}

// waitWritable blocks its thread until the send buffer has space.
func (s *Socket) waitWritable() error {
	for {
		if ok, err := writableWithin(s.fd, deadlineEvery); ok || err != nil {
			return err
		}
		s.mu.Lock()
		until := s.writeDeadline
		s.mu.Unlock()
		if !until.IsZero() && !time.Now().Before(until) {
			return os.ErrDeadlineExceeded
		}
	}
}

// deadlineEvery is how often waitWritable checks the deadline.
const deadlineEvery = 100 * time.Millisecond

// Close closes it. Nobody may use it any more.
func (s *Socket) Close() error {
	s.unblock()
	return closeNow(s.fd)
}

// FD returns the file descriptor.
func (s *Socket) FD() int { return s.fd }

func (s *Socket) LocalAddr() net.Addr  { return s.local }
func (s *Socket) RemoteAddr() net.Addr { return s.remote }

// SetDeadline and the two below bound blocking calls, also those that begin later.
func (s *Socket) SetDeadline(t time.Time) error {
	_ = s.SetReadDeadline(t)
	return s.SetWriteDeadline(t)
}

func (s *Socket) SetReadDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.readDeadline = t; s.file != nil {
		return s.file.SetReadDeadline(t)
	}
	return nil
}

func (s *Socket) SetWriteDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writeDeadline = t; s.file != nil {
		return s.file.SetWriteDeadline(t)
	}
	return nil
}
