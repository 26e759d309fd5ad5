package kvlock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/wait"
)

const (
	minTTL = time.Second
	// cleanUpFor bounds the removal of a lock that nobody is waiting to hear about.
	cleanUpFor = time.Second
)

// Acquire waits until it has the lock with that name. Waiters get it in no particular order, and a
// lock is not reentrant. ctx bounds the wait, not the life of the lock: call Release.
//
// ttl is how long the lock outlives a holder that has died. It is a second or more. A lock survives
// an outage of half its ttl, so ten seconds outlast a failover with default options.
//
// Acquire goes on through failovers and outages. It fails when ctx ends or the node is closed, with
// kv.ErrInvalid for an empty name or a short ttl, and with kv.ErrTooLarge for a name of more than
// 16,368 bytes. If a write was under way when ctx ended, Acquire takes up to a second more to undo
// it. If that fails, the error matches kv.ErrUnconfirmed: the lock may be blocked for one ttl.
func Acquire(ctx context.Context, n *kv.Node, name string, ttl time.Duration) (*Lock, error) {
	s, err := newSeeker(n, name, ttl)
	if err != nil {
		return nil, err
	}
	l, err := s.wait(ctx)
	if err != nil {
		return nil, s.giveUp(ctx, name, err)
	}
	return l, nil
}

// TryAcquire is Acquire with a single try. It fails with ErrHeld if the lock is taken, and with the
// store's error if that cannot answer.
func TryAcquire(ctx context.Context, n *kv.Node, name string, ttl time.Duration) (*Lock, error) {
	s, err := newSeeker(n, name, ttl)
	if err != nil {
		return nil, err
	}
	l, err := s.try(ctx)
	if err != nil {
		return nil, s.giveUp(ctx, name, err)
	}
	return l, nil
}

// seeker is one call of Acquire or TryAcquire.
type seeker struct {
	target
	doubtful *claim    // a try that failed, but may have taken the lock
	expires  time.Time // of the lock at the last look; zero if that is not known
}

func newSeeker(n *kv.Node, name string, ttl time.Duration) (*seeker, error) {
	if ttl < minTTL {
		return nil, fmt.Errorf("%w: a lock's TTL of %v, at least %v", kv.ErrInvalid, ttl, minTTL)
	}
	k, err := locate(n, name)
	if err != nil {
		return nil, err
	}
	return &seeker{target: target{node: n, keys: k, ttl: ttl, clock: clock.New()}}, nil
}

// try takes the lock if it is free. It looks first, so that those who wait only read.
func (s *seeker) try(ctx context.Context) (*Lock, error) {
	if err := s.clearDoubt(ctx); err != nil {
		return nil, err
	}
	it, err := s.node.Lookup(ctx, s.keys.lock, kv.Linearizable())
	s.expires = it.ExpiresAt
	switch {
	case err == nil:
		return nil, ErrHeld
	case !errors.Is(err, kv.ErrNotFound):
		return nil, err
	}
	c := &claim{target: s.target}
	since, err := c.take(ctx)
	switch {
	case errors.Is(err, kv.ErrUnconfirmed) && c.token != 0:
		s.doubtful = c
		return nil, err
	case errors.Is(err, kv.ErrConflict):
		return nil, ErrHeld
	case err != nil:
		return nil, err
	}
	if err = c.outrank(ctx); err == nil {
		since, err = c.freshen(ctx, since)
	}
	if err != nil {
		s.doubtful = c
		return nil, err
	}
	return hold(ctx, c, since), nil
}

func (s *seeker) clearDoubt(ctx context.Context) error {
	if s.doubtful == nil {
		return nil
	}
	err := s.doubtful.withdraw(ctx)
	if err == nil {
		s.doubtful = nil
	}
	return err
}

// giveUp cleans up after a call that has failed with err, and returns the error for its caller.
func (s *seeker) giveUp(ctx context.Context, name string, err error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpFor)
	defer cancel()
	if retry(ctx, s.clearDoubt) != nil && !errors.Is(err, kv.ErrUnconfirmed) {
		err = fmt.Errorf("%w: %w", kv.ErrUnconfirmed, err)
	}
	return fmt.Errorf("acquire %q: %w", name, err)
}

// wait tries until it has the lock.
func (s *seeker) wait(ctx context.Context) (*Lock, error) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wake := make(chan struct{}, 1)
	var watched atomic.Bool
	watch := sync.OnceFunc(func() { watcher.Go(func() { s.watch(ctx, wake, &watched) }) })
	for {
		l, err := s.try(ctx)
		if err == nil || final(err) {
			return l, err
		}
		d := retryPause
		if errors.Is(err, ErrHeld) {
			watch()
			d = nextLook(s.expires, watched.Load())
		}
		if wait.SleepOrWake(ctx, d, wake) == nil {
			continue
		}
		if !errors.Is(err, ctx.Err()) {
			err = fmt.Errorf("%w: %w", ctx.Err(), err)
		}
		return nil, err
	}
}
