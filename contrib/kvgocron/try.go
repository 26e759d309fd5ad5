package kvgocron

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/contrib/internal/adapt"
	"github.com/hessonite/kv/kvlock"
)

// lockTTL outlasts a failover of the store. The lock of a host that dies is free after so long.
const lockTTL = 10 * time.Second

// tryLock takes a lock, or fails with kvlock.ErrHeld. It waits through an outage.
func tryLock(ctx context.Context, n *kv.Node, name string) (l *kvlock.Lock, err error) {
	err = adapt.Retry(ctx, func(ctx context.Context) (err error) {
		l, err = kvlock.TryAcquire(ctx, n, name, lockTTL)
		if errors.Is(err, kvlock.ErrLost) { // an outage has delayed the answer: try again
			err = fmt.Errorf("%w: %w", kv.ErrUnconfirmed, err)
		}
		return err
	})
	return l, err
}
