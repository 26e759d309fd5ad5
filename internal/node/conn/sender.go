package conn

import (
	"context"
	"sync/atomic"

	"github.com/hessonite/kv/transport"
)

// senderQueue is how many frames may wait for space in a stream. When there are more, the callers
// of send wait too.
const senderQueue = 64

// sender sends frames for many goroutines, in no particular order. A caller passes its frame to the
// stream directly while the stream has space and no other frame waits. Otherwise the frame goes
// into a queue, from which run sends. So a slow peer holds up no caller beyond the caller's
// deadline.
type sender struct {
	stream transport.Stream
	try    transport.TrySender // nil: every frame goes through the queue
	queue  chan transport.Frame
	queued atomic.Int64 // frames in the queue, or on their way into or out of it
	// sent is called for each frame that the stream took, and for the one with which the stream
	// failed.
	sent func()
}

// NewSender returns a Sender for a stream. The caller starts Run. sent is called after each frame.
func NewSender(s transport.Stream, sent func()) *sender {
	try, _ := s.(transport.TrySender)
	return &sender{stream: s, try: try, queue: make(chan transport.Frame, senderQueue), sent: sent}
}

// Send reports whether the frame was sent or queued. It waits at most until ctx ends or gone is
// closed. If it returns false, not a byte was sent.
func (s *sender) Send(ctx context.Context, gone <-chan struct{}, f transport.Frame) bool {
	if s.try != nil && s.queued.Load() == 0 && s.try.TrySend(f) {
		s.sent()
		return true
	}
	s.queued.Add(1)
	select {
	case s.queue <- f:
		return true
	case <-gone:
	case <-ctx.Done():
	}
	s.queued.Add(-1)
	return false
}

// Run sends what is in the queue, until ctx ends or the stream breaks. It closes a broken stream.
// Frames that are left in the queue are not sent.
func (s *sender) Run(ctx context.Context) {
	for {
		select {
		case f := <-s.queue:
			err := s.stream.Send(ctx, f)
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
func (s *sender) Unsent() int { return len(s.queue) }
