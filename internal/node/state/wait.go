package state

import (
	"context"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/replica"
)

// CatchUp waits until this node knows the view by which the sender chose it, but no longer than a
// lease. Without that wait it might send the request back.
func (sh *Shared) CatchUp(ctx context.Context, version uint64) {
	if sh.Routes.Load().Version >= version {
		return
	}
	ctx, cancel := sh.cfg.WithTimeout(ctx, sh.cfg.Lease())
	defer cancel()
	_ = sh.WaitRoutes(ctx, version)
}

// DefaultPatience is the least that a request waits for a primary if Options.Patience is not set. A
// failover is over by then, even if the coordinators first have to elect a leader.
const DefaultPatience = 5 * time.Second

// RequestTimeout returns how long a request waits for a primary in all. A node keeps one that was
// forwarded for a lease at most, because the sender may know of a better node by then.
func (sh *Shared) RequestTimeout(forwarded bool) time.Duration {
	lease := sh.cfg.Lease()
	d := sh.cfg.Patience
	if d == 0 {
		d = max(3*lease, DefaultPatience)
	}
	if forwarded {
		d = min(d, lease)
	} else if d >= 3*lease { // it is meant to outlast a failover
		return sh.cfg.Stretch(d) + sh.Peak.lease(lease)
	}
	return sh.cfg.Stretch(d)
}

// Wait waits until ok returns true for the node's state. It returns ErrClosed if the node is
// closed.
func (sh *Shared) Wait(ctx context.Context, ok func(*Snapshot) bool) error {
	for {
		ch := sh.Moved.Wait()
		s := sh.Load()
		if ok(s) {
			return nil
		}
		if s.Machine.State == replica.Closed {
			return kverr.ErrClosed
		}
		select {
		case <-ch:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// WaitView is Wait for a condition on the view.
func (sh *Shared) WaitView(ctx context.Context, ok func(cluster.View) bool) error {
	return sh.Wait(ctx, func(*Snapshot) bool { return ok(sh.cfg.Coordinator.View()) })
}

// WaitRoutes waits until the node routes by that version of the view, or a later one.
func (sh *Shared) WaitRoutes(ctx context.Context, version uint64) error {
	return sh.Wait(ctx, func(*Snapshot) bool { return sh.Routes.Load().Version >= version })
}
