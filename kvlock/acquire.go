package kvlock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node"
)

const (
	minTTL = time.Second
	// cleanUpFor bounds the removal of a lock that nobody is waiting to hear about.
	cleanUpFor = time.Second
	// lingerFor is how long a write that creates a key may go on after its caller has given up. If
	// it were abandoned at once, its removal could overtake it.
	lingerFor = 250 * time.Millisecond
)

// Acquire waits until it has the lock with that name. Waiters on all nodes get it in about the
// order of their arrival. A lock is not reentrant. ctx bounds the wait, not the life of the lock:
// call Release.
//
// ttl is how long the lock outlives a holder that has died. It is a second or more. A lock survives
// an outage of half its ttl, so ten seconds outlast a failover with default options.
//
// Acquire goes on through failovers and outages. It fails when ctx ends or the node is closed, with
// kv.ErrInvalid for an empty name or a short ttl, and with kv.ErrTooLarge for a name of more than
// 16,368 bytes. When ctx ends, Acquire takes up to 1.25 s more to undo what it has written. If the
// error matches kv.ErrUnconfirmed, the lock may be blocked for one ttl.
func Acquire(ctx context.Context, n *kv.Node, name string, ttl time.Duration) (*Lock, error) {
	s, err := newSeeker(n, name, ttl)
	if err != nil {
		return nil, err
	}
	w := newWaiter(s)
	defer w.line.leave()
	l, err := w.wait(ctx)
	if err != nil {
		ctx, cancel := cleanUpContext(ctx)
		defer cancel()
		defer w.stand(ctx)
		return nil, s.giveUp(ctx, name, err)
	}
	return l, nil
}

// TryAcquire is Acquire with a single attempt. It fails with ErrHeld if the lock is taken, and with
// the store's error if that cannot answer. It does not jump the queue: while others wait, it fails
// with ErrHeld also between two holders.
func TryAcquire(ctx context.Context, n *kv.Node, name string, ttl time.Duration) (*Lock, error) {
	s, err := newSeeker(n, name, ttl)
	if err != nil {
		return nil, err
	}
	l, err := s.try(ctx)
	if err != nil {
		ctx, cancel := cleanUpContext(ctx)
		defer cancel()
		return nil, s.giveUp(ctx, name, err)
	}
	return l, nil
}

func cleanUpContext(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(ctx), cleanUpFor)
}

// seeker is one call of Acquire or TryAcquire.
type seeker struct {
	target
	doubtful *claim // a try that failed, but may have taken the lock
}

func newSeeker(n *kv.Node, name string, ttl time.Duration) (*seeker, error) {
	if ttl < minTTL {
		return nil, fmt.Errorf("%w: a lock's TTL of %v, at least %v", kv.ErrInvalid, ttl, minTTL)
	}
	k, err := locate(n, name)
	if err != nil {
		return nil, err
	}
	return &seeker{target: target{node: n, keys: k, ttl: ttl, clock: clock.New(),
		ofArchive: strings.HasPrefix(name, node.ArchiveTag)}}, nil
}

// try takes the lock if it is free and nobody waits for it.
func (s *seeker) try(ctx context.Context) (*Lock, error) {
	sc, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	if i, _ := sc.blocker(nil); i != nowhere {
		return nil, ErrHeld
	}
	return s.claim(ctx, sc, nil)
}

// claim takes the lock, which is free in the scene. It fails with ErrHeld if that has changed.
func (s *seeker) claim(ctx context.Context, sc scene, mine ticket) (*Lock, error) {
	c := newClaim(s.target)
	err := linger(ctx, func(ctx context.Context) error { return c.take(ctx, sc, mine) })
	switch {
	case errors.Is(err, kv.ErrUnconfirmed):
		s.doubtful = c
		return nil, err
	case errors.Is(err, kv.ErrConflict):
		return nil, ErrHeld
	case err != nil:
		return nil, err
	}
	since, err := c.seal(ctx)
	if err == nil {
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
	if retry(ctx, s.clearDoubt) != nil && !errors.Is(err, kv.ErrUnconfirmed) {
		err = fmt.Errorf("%w: %w", kv.ErrUnconfirmed, err)
	}
	return fmt.Errorf("acquire %q: %w", name, err)
}

// linger calls write with a context that ends lingerFor after ctx.
func linger(ctx context.Context, write func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(lingerFor, cancel) })()
	err := write(longer)
	if errors.Is(err, context.Canceled) && ctx.Err() != nil { // that may be a deadline
		return ended(ctx, cmp.Or(kverr.Without(err, context.Canceled), ctx.Err()))
	}
	return err
}
