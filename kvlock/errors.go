package kvlock

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/wait"
)

// Errors of this package. Match them with errors.Is. All others are those of package kv.
var (
	// ErrHeld means that TryAcquire found the lock taken or waited for, by any process.
	ErrHeld = kverr.ErrLockHeld
	// ErrLost is the cause of a lock's context if somebody else may hold the lock by now. From
	// TryAcquire it means that the lock expired before the store had confirmed it: try again.
	ErrLost = kverr.ErrLockLost
)

// retryPause follows a failed request. It is short, since the node itself waits for a primary.
const retryPause = 50 * time.Millisecond

// final reports whether another try would end in the same error.
func final(err error) bool {
	for _, e := range [...]error{
		kv.ErrConflict, kv.ErrClosed, kv.ErrInvalid, kv.ErrNotInteger, kv.ErrOverflow,
	} {
		if errors.Is(err, e) {
			return true
		}
	}
	return false
}

// retry calls f until it succeeds, its error is final, or ctx ends. It returns the last result.
func retry(ctx context.Context, f func(context.Context) error) error {
	for {
		if err := f(ctx); err == nil || final(err) || wait.Sleep(ctx, retryPause) != nil {
			return err
		}
	}
}

// retryFor is retry for a limited time.
func retryFor(ctx context.Context, limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return retry(ctx, f)
}

// ended returns an error that matches both err and the error of ctx, which has ended.
func ended(ctx context.Context, err error) error {
	if errors.Is(err, ctx.Err()) {
		return err
	}
	return fmt.Errorf("%w: %w", ctx.Err(), err)
}
