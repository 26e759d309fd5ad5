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
func (n *Shared) CatchUp(ctx context.Context, version uint64) {
	if n.Routes.Load().Version >= version {
		return
	}
	ctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.Lease())
	defer cancel()
	_ = n.WaitRoutes(ctx, version)
}

// DefaultPatience is the least that a request waits for a primary if Options.Patience is not set. A
// failover is over by then, even if the coordinators first have to elect a leader.
const DefaultPatience = 5 * time.Second

// RequestTimeout returns how long a request waits for a primary in all. A node keeps one that was
// forwarded for a lease at most, because the sender may know of a better node by then.
func (n *Shared) RequestTimeout(forwarded bool) time.Duration {
	lease := n.cfg.Lease()
	d := n.cfg.Patience
	if d == 0 {
		d = max(3*lease, DefaultPatience)
	}
	if forwarded {
		d = min(d, lease)
	} else if d >= 3*lease { // it is meant to outlast a failover
		return n.cfg.Stretch(d) + n.Peak.lease(lease)
	}
	return n.cfg.Stretch(d)
}

// Wait waits until ok returns true for the node's state. It returns ErrClosed if the node is
// closed.
func (n *Shared) Wait(ctx context.Context, ok func(*Snapshot) bool) error {
	for {
		ch := n.Moved.Wait()
		s := n.Load()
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

func (n *Shared) WaitView(ctx context.Context, ok func(cluster.View) bool) error {
	return n.Wait(ctx, func(*Snapshot) bool { return ok(n.cfg.Coordinator.View()) })
}

// WaitRoutes waits until the node routes by that version of the view, or a later one.
func (n *Shared) WaitRoutes(ctx context.Context, version uint64) error {
	return n.Wait(ctx, func(*Snapshot) bool { return n.Routes.Load().Version >= version })
}
