package kvcertmagic

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
	"github.com/hessonite/kv/kvlock"
)

// lockTTL lets a lock survive an outage for as long as the other calls wait. The lock of a host
// that dies is free after so long.
const lockTTL = 2 * adapt.Timeout

// A turn is one caller's use of a lock, from Lock to Unlock. Unlock gets only a name. So the
// callers of a Storage take turns, or one whose lock was lost would release that of the next.
type turn struct {
	lock *kvlock.Lock // nil while the caller waits for it; guarded by Storage.mu
	over chan struct{}
}

// Lock waits until it has the lock with that name, or ctx ends. The lock is renewed until Unlock.
func (s *Storage) Lock(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	t, mine := s.beginTurn(name)
	for !mine {
		select {
		case <-t.over:
			t, mine = s.beginTurn(name)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	l, err := kvlock.Acquire(ctx, s.node, s.prefix+name, lockTTL)
	s.settle(name, t, l)
	return err
}

// TryLock takes the lock with that name if it is free, and reports whether it has.
func (s *Storage) TryLock(ctx context.Context, name string) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	t, mine := s.beginTurn(name)
	if !mine {
		return false, nil
	}
	ctx, cancel := adapt.Bound(ctx)
	defer cancel()
	l, err := kvlock.TryAcquire(ctx, s.node, s.prefix+name, lockTTL)
	s.settle(name, t, l)
	if errors.Is(err, kvlock.ErrHeld) {
		return false, nil
	}
	return err == nil, err
}

// RenewLockLease takes a lock again if it was lost in a long outage, and waits for that. certmagic
// calls it before each attempt, and then looks whether another host has done the work. Locks renew
// themselves, so the duration is ignored.
func (s *Storage) RenewLockLease(ctx context.Context, name string, _ time.Duration) error {
	t, old := s.holder(name)
	if old == nil {
		return notLocked(name)
	}
	if old.Context().Err() == nil {
		return nil
	}
	_ = old.Release(ctx) // it only shortens the wait
	l, err := kvlock.Acquire(ctx, s.node, s.prefix+name, lockTTL)
	if err != nil {
		return err
	}
	if !s.replace(name, t, l) { // certmagic.CleanUpOwnLocks has called Unlock meanwhile
		return errors.Join(notLocked(name), l.Release(ctx))
	}
	return nil
}

// Unlock releases a lock that this Storage has taken. After an error the lock expires by itself.
func (s *Storage) Unlock(ctx context.Context, name string) error {
	l := s.endTurn(name)
	if l == nil {
		return notLocked(name)
	}
	ctx, cancel := adapt.Bound(ctx)
	defer cancel()
	return l.Release(ctx)
}

func notLocked(name string) error { return fmt.Errorf("%w: %q is not locked", kv.ErrInvalid, name) }

// beginTurn returns a new turn, or else the one that another caller has.
func (s *Storage) beginTurn(name string) (t *turn, mine bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.turns[name]; t != nil {
		return t, false
	}
	t = &turn{over: make(chan struct{})}
	s.turns[name] = t
	return t, true
}

// settle gives a new turn its lock. If it got none, the turn is over.
func (s *Storage) settle(name string, t *turn, l *kvlock.Lock) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.lock = l
	if l == nil {
		delete(s.turns, name)
		close(t.over)
	}
}

// replace gives a turn another lock, unless the turn is over.
func (s *Storage) replace(name string, t *turn, l *kvlock.Lock) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	t.lock = l
	return s.turns[name] == t
}

// holder returns the present turn and its lock, as far as there are any.
func (s *Storage) holder(name string) (*turn, *kvlock.Lock) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t := s.turns[name]; t != nil {
		return t, t.lock
	}
	return nil, nil
}

// endTurn ends the present turn if it has a lock, and returns that.
func (s *Storage) endTurn(name string) *kvlock.Lock {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.turns[name]
	if t == nil || t.lock == nil {
		return nil
	}
	delete(s.turns, name)
	close(t.over)
	return t.lock
}
