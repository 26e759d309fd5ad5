package node

import (
	"context"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/wait"
)

// waiter returns a new waiter or a used one. The pool is the reign's own, because a channel that
// was made in one testing/synctest bubble must not be used in another.
func (g *reign) waiter() *wait.Waiter {
	if w, ok := g.spare.Get().(*wait.Waiter); ok {
		return w
	}
	return &wait.Waiter{Done: make(chan error, 1)}
}

// confirm waits until an answer that depends on the record at lsn may be given. Every member in
// sync must have the record, and the lease must be valid after that.
func (n *Node) confirm(ctx context.Context, r *reign, lsn cluster.LSN) error {
	if err := r.wait(ctx, lsn); err != nil {
		if errors.Is(err, kverr.ErrFenced) {
			return kverr.ErrFenced
		}
		return err
	}
	switch {
	case r.fenced.Load():
		return kverr.ErrFenced
	case !n.lease.valid():
		return kverr.ErrLapsed
	}
	return nil
}
