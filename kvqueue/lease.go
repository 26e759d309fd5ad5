package kvqueue

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// idleLease is the lease of a consumer without jobs. It only keeps the consumer's share, so it can
// be long, and an empty queue causes next to no writes.
const idleLease = 5 * time.Minute

// session is one life of a consumer's key. It ends when the lease may be lost, and never comes
// back. So whoever finds that key missing may take the session's jobs.
type session struct {
	id   string
	jobs context.Context // of the tries; ends with the cause ErrLeaseLost, or when Work stops
	lose context.CancelCauseFunc
	wake chan struct{} // the consumer wants the short lease

	mu      sync.Mutex
	holding int       // jobs, and claims that are under way
	used    time.Time // when it last held any; zero if it never has
	short   bool      // the key has the short lease, and will keep it while holding > 0
}

func newSession(ctx context.Context, c rawqueue.Capacity) *session {
	s := &session{id: c.NewConsumerID(), wake: make(chan struct{}, 1)}
	s.jobs, s.lose = context.WithCancelCause(ctx)
	return s
}

func (s *session) isLost() bool { return errors.Is(context.Cause(s.jobs), ErrLeaseLost) }

// hold reports whether the session may claim jobs. If so, release must follow. If not, the session
// gets the short lease, and then wakes the consumer. Otherwise the jobs of a host that dies would
// wait for idleLease.
func (s *session) hold(count int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used = time.Now()
	if s.short {
		s.holding += count
	} else {
		signal(s.wake)
	}
	return s.short
}

func (s *session) release(count int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.holding, s.used = s.holding-count, time.Now()
}

// isBusy reports whether the next renewal must be a short one. If not, claims wait from now on.
func (s *session) isBusy(lease time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	busy := s.holding > 0 || time.Since(s.used) < lease
	s.short = s.short && busy
	return busy
}

func (s *session) noteRenewal(short bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.short = short
}

// keepLease makes the session's key, and renews it until ctx ends or the lease may be lost. The
// lease counts from before each write, so it ends here before it does in the store.
func (c *consumer) keepLease(ctx context.Context, s *session) {
	defer signal(c.nudge)
	defer s.lose(ErrLeaseLost)
	key := c.store.Key(rawqueue.Consumers + s.id)
	var version kv.Version // zero: the key must not exist yet
	for until := time.Now().Add(c.options.Lease); ; {
		// The first lease is short, so that a process that keeps failing at its start leaves no
		// crowd of dead consumers, for which the others would wait.
		busy := s.isBusy(c.options.Lease) || version.IsZero()
		lease := c.options.Lease
		if !busy {
			lease = max(lease, idleLease)
		}
		sent := time.Now()
		write, cancel := context.WithDeadline(ctx, until)
		var written kv.Version
		err := c.node.Set(write, key, rawqueue.LeaseValue(lease), kv.IfVersion(version),
			kv.TTL(lease), kv.Reserved(), kv.WriteVersion(&written))
		if errors.Is(err, kv.ErrConflict) {
			// An earlier write has arrived after all, or the key has expired.
			var it kv.Item
			if it, err = c.node.Lookup(write, key, kv.Linearizable()); err == nil {
				version, err = it.Version, kv.ErrConflict
			}
		}
		again := err != nil && !errors.Is(err, kv.ErrNotFound) && c.restAfter(write, "renew", err)
		cancel()
		if again {
			continue
		} else if err != nil {
			return
		}
		version, until = written, sent.Add(lease)
		s.noteRenewal(busy)
		signal(c.nudge)
		if !s.awaitRenewal(ctx, busy, sent.Add(lease/3)) {
			return
		}
	}
}

func (s *session) awaitRenewal(ctx context.Context, busy bool, at time.Time) bool {
	timer := time.NewTimer(time.Until(at))
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-timer.C:
			return true
		case <-s.wake:
			if !busy {
				return true
			}
		}
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
