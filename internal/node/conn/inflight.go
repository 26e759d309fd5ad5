package conn

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/wait"
)

// Inflight counts the requests of other nodes that are being carried out or answered.
type Inflight struct {
	refuse atomic.Bool // answer new requests with ErrClosed, so that they go to another node
	begun  atomic.Uint64
	n      atomic.Int64
	idle   wait.Event
}

// Begin counts a request that has arrived.
func (s *Inflight) Begin() {
	s.n.Add(1)
	s.begun.Add(1)
}

// End counts a request that was answered or dropped.
func (s *Inflight) End() {
	if s.n.Add(-1) == 0 {
		s.idle.Notify()
	}
}

// drain also waits for requests that were on their way when it began. It stops when none has
// arrived for drainQuiet. It also stops drainLimit after the node was idle for the first time,
// because a peer may send requests without end, and each is refused.
const (
	drainQuiet = 50 * time.Millisecond
	drainLimit = 500 * time.Millisecond
)

// Drain refuses new requests, and waits until the others have been answered. A peer that has not
// yet heard of the new primary still sends requests. These are answered too, with the refusal: if a
// connection ends before a write is answered, the outcome of the write is unknown.
func (s *Inflight) Drain(ctx context.Context) {
	s.refuse.Store(true)
	var until time.Time // zero: the node was not idle yet
	for {
		idle, begun := s.idle.Wait(), s.begun.Load()
		if s.Count() > 0 {
			select {
			case <-idle:
			case <-ctx.Done():
				return
			}
			continue
		}
		if until.IsZero() {
			until = time.Now().Add(drainLimit)
		}
		quiet := time.NewTimer(drainQuiet)
		select {
		case <-quiet.C:
		case <-ctx.Done():
			quiet.Stop()
			return
		}
		if s.begun.Load() == begun || time.Now().After(until) {
			return
		}
	}
}

// Refuses reports whether Drain has begun. New requests are then answered with ErrClosed.
func (s *Inflight) Refuses() bool { return s.refuse.Load() }

// Count returns how many requests have begun and not ended.
func (s *Inflight) Count() int64 { return s.n.Load() }
