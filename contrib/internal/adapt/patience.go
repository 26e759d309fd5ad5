package adapt

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/wait"
)

// Timeout ends a call that has no deadline. It outlasts a failover, and kvhost's default Patience.
const Timeout = 30 * time.Second

const retryPause = 100 * time.Millisecond

// Bound returns a context with the deadline of ctx, or else with Timeout. The context of an HTTP
// request has no deadline, and a write with an ID would be repeated for as long as an outage lasts.
func Bound(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, Timeout)
}

// Retry calls f again in an outage or an overload, until Bound(ctx) ends. It is for calls
// that may be repeated, and whose failure costs more than a wait. If ctx has ended, it does not
// call f at all.
func Retry(ctx context.Context, f func(context.Context) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ctx, cancel := Bound(ctx)
	defer cancel()
	for {
		err := f(ctx)
		if !mayPass(err) && !kv.Retryable(err) {
			return err
		}
		if wait.Sleep(ctx, retryPause) != nil {
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

func mayPass(err error) bool {
	outage := []error{
		kv.ErrNoOwner, kv.ErrFenced, kv.ErrRecovering, kv.ErrNotEnoughReplicas, kv.ErrUnconfirmed,
	}
	return !errors.Is(err, kv.ErrClosed) &&
		slices.ContainsFunc(outage, func(e error) bool { return errors.Is(err, e) })
}
