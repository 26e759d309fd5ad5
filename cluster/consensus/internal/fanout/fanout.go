package fanout

import (
	"context"
	"errors"
	"sync"

	"github.com/hessonite/kv/transport"
)

// All calls f for all elements at the same time, so that a host that hangs delays no other.
func All[T, R any](list []T, f func(T) R) []R {
	out := make([]R, len(list))
	var wg sync.WaitGroup
	for i, v := range list {
		wg.Go(func() { out[i] = f(v) })
	}
	wg.Wait()
	return out
}

// First tries all addresses of a voter at once, and stops when one try has succeeded. If more
// than one has, drop gets the results that are not returned.
func First[R any](ctx context.Context, addrs []transport.Peer,
	try func(context.Context, transport.Peer) (R, error), drop func(R)) (first R, err error) {
	if len(addrs) == 1 {
		return try(ctx, addrs[0])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan R, 1)
	errs := All(addrs, func(p transport.Peer) error {
		r, err := try(ctx, p)
		if err == nil {
			select {
			case found <- r:
				cancel()
			default:
				drop(r)
			}
		}
		return err
	})
	if len(found) > 0 {
		return <-found, nil
	}
	return first, errors.Join(errs...)
}
