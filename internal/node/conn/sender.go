package conn

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/transport"
)

// senderQueue is how many frames may wait for space in a stream. When there are more, the callers
// of send wait too.
const senderQueue = 64

// Sender sends frames for many goroutines, in no particular order. A caller passes its frame to the
// stream directly while the stream has space and no other frame waits. Otherwise the frame goes
// into a queue, from which run sends. So a slow peer holds up no caller beyond the caller's
// deadline.
type Sender struct {
	stream transport.Stream
	try    transport.TrySender // nil: every frame goes through the queue
	queue  chan queued
	queued atomic.Int64 // frames in the queue, or on their way into or out of it
	// sent is called for each frame that the stream took or that was dropped, and for the one with
	// which the stream failed.
	sent func()
}

type queued struct {
	frame transport.Frame
	until time.Time // it is of no use afterwards; may be zero
}

// NewSender returns a Sender for a stream. The caller starts Run. sent is called after each frame.
func NewSender(s transport.Stream, sent func()) *Sender {
	try, _ := s.(transport.TrySender)
	return &Sender{stream: s, try: try, queue: make(chan queued, senderQueue), sent: sent}
}

// Send reports whether the frame was sent or queued. It waits at most until ctx ends or gone is
// closed. If it returns false, not a byte was sent.
func (s *Sender) Send(ctx context.Context, gone <-chan struct{}, f transport.Frame) bool {
	return s.sendNow(f) || s.enqueue(ctx, gone, queued{frame: f})
}

// SendInTime is Send for a frame that is dropped from the queue at the deadline of ctx.
func (s *Sender) SendInTime(ctx context.Context, f transport.Frame) bool {
	if s.sendNow(f) {
		return true
	}
	until, _ := ctx.Deadline()
	return s.enqueue(ctx, nil, queued{f, until})
}

// offer is Send without a wait.
func (s *Sender) offer(f transport.Frame) bool {
	if s.sendNow(f) {
		return true
	}
	s.queued.Add(1)
	select {
	case s.queue <- queued{frame: f}:
		return true
	default:
		s.queued.Add(-1)
		return false
	}
}

func (s *Sender) sendNow(f transport.Frame) bool {
	if s.try == nil || s.queued.Load() != 0 || !s.try.TrySend(f) {
		return false
	}
	s.sent()
	return true
}

func (s *Sender) enqueue(ctx context.Context, gone <-chan struct{}, q queued) bool {
	s.queued.Add(1)
	select {
	case s.queue <- q:
		return true
	case <-gone:
	case <-ctx.Done():
	}
	s.queued.Add(-1)
	return false
}

// Run sends what is in the queue, until ctx ends or the stream breaks. It closes a broken stream.
// Frames that are left in the queue are not sent.
func (s *Sender) Run(ctx context.Context) {
	for {
		select {
		case q := <-s.queue:
			var err error
			if q.until.IsZero() || time.Now().Before(q.until) {
				err = s.stream.Send(ctx, q.frame)
			}
			s.queued.Add(-1)
			s.sent()
			if err != nil {
				s.stream.Close()
				return
			}
		case <-ctx.Done():
			return
		}
	}
}

// Unsent returns how many frames are left in the queue after Run has returned.
func (s *Sender) Unsent() int { return len(s.queue) }
