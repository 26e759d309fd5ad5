package transport

import (
	"errors"
	"io"
	"os"
	"time"

	"github.com/hessonite/kv/internal/clock/yield"
)

// resetTimeout limits how long a stream that broke at this end may take to tell the peer.
const resetTimeout = 100 * time.Millisecond

// countingReader reads from the connection. It sets the read deadline, and counts the bytes.
type countingReader struct{ s *tcpStream }

// Read implements io.Reader.
func (r countingReader) Read(b []byte) (int, error) {
	s := r.s
	if s.loops.Load() > 0 { // not in the handshake, which has its own deadline
		idle := s.t.stretch(s.t.o.IdleTimeout, s.peer.ID)
		s.mu.Lock()
		if s.err == nil {
			s.raw.SetReadDeadline(time.Now().Add(idle))
		}
		s.mu.Unlock()
	}
	n, err := s.conn.Read(b)
	s.t.count.bytesIn.Add(uint64(n))
	s.reader.came(n)
	return n, err
}

// readLoop moves frames from the connection to the queue. It notices when the peer is gone or
// silent.
func (s *tcpStream) readLoop() {
	defer s.leave()
	fin := false
	for {
		kind, f, err := s.reader.next()
		switch {
		case err != nil && fin: // the peer has sent everything, however the connection ended
			s.depart()
			return
		case err != nil:
			s.fail(s.readError(err))
			return
		}
		switch kind {
		case kindData:
			if fin {
				f.Release()
				s.fail(s.errorf("%w: a frame after the last one", ErrBroken))
				return
			}
			s.t.count.framesIn.Add(1)
			it := item{Frame: f}
			if f.verifiedLate() {
				it.kind = itemUnverified
			}
			s.deliver(it)
		case kindCloseWrite:
			fin = true
			s.deliver(item{kind: itemFin})
		case kindDelay:
			err := s.t.delays.hear(s.peer.ID, f.Head)
			f.Release()
			if err != nil {
				s.fail(s.readError(err))
				return
			}
		case kindReset:
			s.fail(s.errorf("%w: closed by the peer: %q", ErrBroken, f.Head))
			f.Release()
			return
		}
	}
}

// deliver waits for space in the queue, which slows a fast peer down. It delivers nothing to a
// closed stream.
func (s *tcpStream) deliver(it item) {
	for {
		s.mu.Lock()
		if s.err != nil {
			s.mu.Unlock()
			it.Release()
			return
		}
		if it.kind == itemFin || s.in.fits(it.Len()) {
			s.in.push(it)
			s.mu.Unlock()
			wake(s.readable)
			return
		}
		s.mu.Unlock()
		select {
		case <-s.drained:
		case <-s.done:
		}
	}
}

// readError returns the stream's error for an error of the connection.
func (s *tcpStream) readError(err error) error {
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return s.errorf("%w: the peer was silent for %v", ErrBroken, s.t.o.IdleTimeout)
	case err == io.EOF:
		return s.errorf("%w: closed by the peer", ErrBroken)
	}
	return s.errorf("%w: %w", ErrBroken, err)
}

// writeLoop moves frames from the queue to the connection, as many at once as there are. It sends
// heartbeats when there are none.
func (s *tcpStream) writeLoop() {
	defer s.leave()
	beat := time.NewTimer(s.beat)
	defer beat.Stop()
	last := time.Now()
	var batch []item
	others := yield.Turn{Starved: s.t.delays.meter.Starved}
	s.turn <- struct{}{}
	for {
		batch = s.gather(batch[:0])
		if s.writer.bytes == 0 {
			if s.finished() {
				return
			}
			<-s.turn
			select {
			case <-s.work:
				// Yield first, so that other goroutines that are about to send share this write.
				// One write for all of them costs little more than one for each.
				others.Give()
				s.turn <- struct{}{}
				continue
			case <-s.gone:
				return
			case <-beat.C:
				s.turn <- struct{}{}
			}
			if rest := s.beat - time.Since(last); rest > 0 {
				beat.Reset(rest)
				continue
			}
			beat.Reset(s.beat)
			s.writer.add(kindHeartbeat, &Frame{})
		}
		n, err := s.flush()
		s.t.count.bytesOut.Add(uint64(n))
		for i := range batch {
			batch[i].Release()
		}
		clear(batch)
		if err != nil {
			s.unwritable(s.errorf("%w: %w", ErrBroken, err))
			return
		}
		s.went()
		last = time.Now()
	}
}

// writeNow writes a small frame on the caller's goroutine, if the writer is idle and the socket has
// space. It never waits. If it returns false, not a byte was written.
func (s *tcpStream) writeNow(kind frameKind, f Frame) bool {
	sock, ok := s.raw.(*socket)
	if !ok || f.Len() > maxDirect {
		return false
	}
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	default:
		return false
	}
	s.mu.Lock()
	next := (s.out.empty() || kind != kindData) && s.sendable() == nil
	s.mu.Unlock()
	if !next || !sock.hasSpace() {
		return false
	}
	s.writer.add(kind, &f)
	n, err := s.writer.flush(s.conn)
	s.t.count.bytesOut.Add(uint64(n))
	if err != nil {
		s.unwritable(s.errorf("%w: %w", ErrBroken, err))
		wake(s.work)
	}
	return true
}

// flush writes what gather has collected. It writes large frames in pieces, to notice whether the
// peer is still accepting data.
func (s *tcpStream) flush() (int64, error) {
	if s.writer.bytes <= 2*writeBatch {
		return s.writer.flush(s.conn)
	}
	return s.writer.flush(pieceWriter{s})
}

// pieceWriter writes to the connection in pieces.
type pieceWriter struct{ s *tcpStream }

// Write implements io.Writer.
func (w pieceWriter) Write(b []byte) (n int, err error) {
	for n < len(b) && err == nil {
		var took int
		took, err = w.s.conn.Write(b[n:min(n+writeBatch, len(b))])
		n += took
		w.s.went()
	}
	return n, err
}

// gather takes from the queue what fits into one write. It computes checksums without holding the
// lock.
func (s *tcpStream) gather(batch []item) []item {
	for s.writer.hasSpace() {
		first := len(batch)
		if batch = s.take(batch); len(batch) == first {
			break
		}
		for i := first; i < len(batch); i++ {
			switch it := &batch[i]; it.kind {
			case itemFin:
				s.writer.add(kindCloseWrite, &Frame{})
			case itemDelay:
				s.writer.add(kindDelay, &it.Frame)
			default:
				s.t.count.framesOut.Add(1)
				s.writer.add(kindData, &it.Frame)
			}
		}
	}
	if len(batch) > 0 {
		wake(s.writable)
	}
	return batch
}

// take moves as many items from the queue to batch as are sure to fit into the writer.
func (s *tcpStream) take(batch []item) []item {
	s.mu.Lock()
	defer s.mu.Unlock()
	for bytes := 0; !s.out.empty() && s.writer.hasSpaceAfter(bytes); {
		batch = append(batch, s.out.pop())
		bytes += frameHeader + batch[len(batch)-1].Len()
	}
	return batch
}

// finished closes the writing side of the connection if the stream is closed, and reports whether
// it was.
func (s *tcpStream) finished() bool {
	s.mu.Lock()
	err := s.err
	linger := s.linger
	left := s.sendErr != nil
	hasQueued := !s.out.empty()
	s.mu.Unlock()
	switch {
	case left:
		return true
	case err == nil:
		return false
	case linger && hasQueued:
		// The last frames and Close have both come since gather found the queue empty.
		return false
	case linger:
		// Everything was sent. The peer closes its side when it has read this.
		if c, ok := s.conn.(interface{ CloseWrite() error }); ok {
			c.CloseWrite()
		}
		return true
	}
	s.raw.SetWriteDeadline(time.Now().Add(resetTimeout))
	why := err.Error()
	s.writer.add(kindReset, &Frame{Head: []byte(why[:min(len(why), maxResetText)])})
	s.writer.flush(s.conn)
	s.raw.Close() // ends the reader too
	return true
}
