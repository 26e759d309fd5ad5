package transport

import (
	"context"
	"io"
	"slices"
	"sync"
	"time"
)

// memConn is a stream of a Network: two ends under one lock. ends[0] is the dialling end.
type memConn struct {
	net   *Network
	proto Protocol

	mu       sync.Mutex
	ends     [2]memStream
	accepted bool // a handler was started, or never will be
}

// memStream is one end of a memConn.
type memStream struct {
	streamEnd // under conn.mu
	conn      *memConn
	node      *memNode
	out       *link // the link to the other end

	// Under conn.mu.
	in      arrivals    // what the other end has sent
	abrupt  bool        // it ended in a way that loses what it had sent
	told    bool        // the other end knows that this one has ended
	silence *time.Timer // runs while nothing can arrive from the other end
}

var _ ArrivalCounter = (*memStream)(nil)

func newMemConn(from, to *memNode, p Protocol, there, back *link) *memConn {
	c := &memConn{net: from.net, proto: p}
	for i, e := range []struct {
		node, peer *memNode
		out, in    *link
	}{{from, to, there, back}, {to, from, back, there}} {
		s := &c.ends[i]
		s.streamEnd = newStreamEnd(p, Peer{ID: e.peer.opts.NodeID, Addr: e.peer.opts.Addr})
		s.conn = c
		s.node = e.node
		s.out = e.out
		s.in.fifo = fifo{maxBytes: from.net.o.queueBytes, maxFrames: from.net.o.queueFrames}
		s.in.change(e.in.now.Load())
	}
	return c
}

func (s *memStream) other() *memStream {
	if s == &s.conn.ends[0] {
		return &s.conn.ends[1]
	}
	return &s.conn.ends[0]
}

// Send implements Stream.
func (s *memStream) Send(ctx context.Context, f Frame) error {
	err := s.send(ctx, f)
	if err != nil {
		f.Release()
	}
	return err
}

func (s *memStream) send(ctx context.Context, f Frame) error {
	if err := ctx.Err(); err != nil {
		return s.cancelled(err)
	}
	if n, limit := f.Len(), s.conn.net.o.maxFrame; n > limit {
		return s.errorf("%w: %d bytes, at most %d", ErrTooLarge, n, limit)
	}
	verdict, delay := s.conn.net.judge(s.out, s.conn.proto, &f)
	// A receiver that appends must not overwrite what lies behind.
	f.Head, f.Body = slices.Clip(f.Head), slices.Clip(f.Body)
	it := item{Frame: f}
	switch verdict {
	case Break:
		s.conn.cut("a frame was lost")
	case Corrupt:
		it.kind = itemCorrupt
	case Lose:
		f.Release()
		return nil
	case Repeat:
		if err := s.post(ctx, item{Frame: Frame{Head: f.Head, Body: f.Body}}, delay); err != nil {
			return err
		}
	}
	return s.post(ctx, it, delay)
}

// post waits for space, and queues an entry for the other end.
func (s *memStream) post(ctx context.Context, it item, delay time.Duration) error {
	to := s.other()
	// If the other end has ended and the news is still in flight, its queue fills up like that of
	// any end that does not read.
	gaveUp, err := s.put(ctx, &s.conn.mu, func() bool {
		fits := to.in.fits(it.Len())
		if fits {
			to.in.push(it, delay)
		}
		return fits
	})
	switch {
	case gaveUp:
		return s.cancelled(err)
	case err == nil:
		wake(to.readable)
	}
	return err
}

// cancelled breaks the stream because a Send was cancelled. Nobody could tell whether its frame
// counts.
func (s *memStream) cancelled(err error) error {
	s.fail(s.errorf("%w: a Send was cancelled: %w", ErrBroken, err), true)
	return s.errorf("send: %w", err)
}

// Recv implements Stream.
func (s *memStream) Recv(ctx context.Context) (Frame, error) {
	for {
		if err := ctx.Err(); err != nil {
			return Frame{}, s.errorf("receive: %w", err)
		}
		it, wait, err := s.take()
		if err != nil {
			return Frame{}, err
		}
		if it != nil {
			return it.Frame, nil
		}
		var due <-chan time.Time
		var t *time.Timer
		if wait > 0 {
			t = time.NewTimer(wait)
			due = t.C
		}
		select {
		case <-s.readable:
		case <-s.done:
		case <-due:
		case <-ctx.Done():
		}
		if t != nil {
			t.Stop()
		}
	}
}

// take returns the oldest entry if it has arrived, or else how long it still travels.
func (s *memStream) take() (*item, time.Duration, error) {
	c := s.conn
	c.mu.Lock()
	switch {
	case s.err != nil:
		defer c.mu.Unlock()
		return nil, 0, s.err
	case s.eof:
		c.mu.Unlock()
		return nil, 0, io.EOF
	}
	if ok, wait := s.in.next(); !ok {
		c.mu.Unlock()
		return nil, wait, nil
	}
	it := s.in.pop()
	s.eof = it.kind == itemFin
	c.mu.Unlock()
	wake(s.other().writable)
	switch it.kind {
	case itemFin:
		return nil, 0, io.EOF
	case itemCorrupt:
		err := s.errorf("%w: %w: wrong checksum", ErrBroken, ErrCorrupt)
		s.fail(err, true)
		return nil, 0, err
	}
	return &it, 0, nil
}

// Arrived implements ArrivalCounter.
func (s *memStream) Arrived() int64 {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	return s.in.arrived()
}

// CloseWrite implements Stream.
func (s *memStream) CloseWrite() error {
	c := s.conn
	delay := s.out.now.Load().delay
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.fin && s.err == nil {
		return nil
	}
	if err := s.sendable(); err != nil {
		return err
	}
	s.fin = true
	if s.other().err == nil {
		s.other().in.push(item{kind: itemFin}, delay)
		wake(s.other().readable)
	}
	return nil
}

// Close implements Stream.
func (s *memStream) Close() error {
	s.shut(false)
	return nil
}

// shut ends this end of the stream because its owner closed it, or because its node was killed.
func (s *memStream) shut(killed bool) {
	s.conn.mu.Lock()
	abrupt := killed || !s.fin
	s.conn.mu.Unlock()
	s.fail(s.errorf("%w", ErrClosed), abrupt)
}
