package kvlock

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
)

// Lead takes part in a leader election: it runs f each time this call gets the lock, never twice at
// a time. f's context ends with ctx, and when the lock may be lost. After a loss Lead waits for f,
// drops its result, and waits for the lock again. It also counts as a loss if f returns the
// conflict of Guard or GuardTx.
//
// Lead returns what f returns while the lock is held, ctx's error when that ends, or an error of
// Acquire. It keeps the lock until f has returned, and then releases it. So for a planned stop, end
// ctx and wait for Lead before the node is closed: the next leader then takes over at once.
func Lead(
	ctx context.Context, n *kv.Node, name string, ttl time.Duration,
	f func(ctx context.Context, l *Lock) error,
) error {
	if f == nil {
		return fmt.Errorf("%w: Lead needs a function", kv.ErrInvalid)
	}
	for ctx.Err() == nil {
		l, err := Acquire(ctx, n, name, ttl)
		if err != nil {
			return err
		}
		if lost, err := l.run(ctx, f); !lost && (err != nil || ctx.Err() == nil) {
			return err
		}
	}
	return ctx.Err()
}

// run calls f, and releases the lock afterwards, also after a panic.
func (l *Lock) run(ctx context.Context, f func(context.Context, *Lock) error) (lost bool, _ error) {
	// A lock that cannot be released expires, and f's result matters more.
	defer func() { _ = l.Release(ctx) }()
	term, end := context.WithCancelCause(ctx)
	defer end(nil)
	defer context.AfterFunc(l.ctx, func() { end(context.Cause(l.ctx)) })()
	err := f(term, l)
	// A guard can learn of the loss before the next renewal does.
	if c, ok := errors.AsType[*kv.ConflictError](err); ok && bytes.Equal(c.Key, l.claim.keys.lock) {
		l.end(ErrLost)
	}
	return l.lost(), err
}
