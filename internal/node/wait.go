package node

import (
	"context"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/replica"
)

// waitState waits until ok returns true for the node's state. It returns ErrClosed if the node is
// closed.
func (n *Node) waitState(ctx context.Context, ok func(*snapshot) bool) error {
	for {
		ch := n.stateMove.Wait()
		s := n.state.Load()
		if ok(s) {
			return nil
		}
		if s.machine.State == replica.Closed {
			return kverr.ErrClosed
		}
		select {
		case <-ch:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (n *Node) waitView(ctx context.Context, ok func(cluster.View) bool) error {
	return n.waitState(ctx, func(*snapshot) bool { return ok(n.coord.View()) })
}

// waitAnnounced waits until the cluster knows this process. That is soon after Open, unless the
// coordinator has no quorum. If the wait times out (ProposeTimeout), the caller proposes its
// command all the same, and the coordinator's error says what is wrong.
func (n *Node) waitAnnounced(ctx context.Context) {
	ctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.ProposeTimeout)
	defer cancel()
	_ = n.waitState(ctx, func(*snapshot) bool { return n.announced() })
}

// waitRoutes waits until the node routes by that version of the view, or a later one.
func (n *Node) waitRoutes(ctx context.Context, version uint64) error {
	return n.waitState(ctx, func(*snapshot) bool { return n.routes.Load().Version >= version })
}

// Wait waits until ok returns true for the node's status. It looks whenever the state, the view or
// the position of the store moves, and every 10 ms.
func (n *Node) Wait(ctx context.Context, ok func(Status) bool) error {
	t := time.NewTicker(10 * time.Millisecond)
	defer t.Stop()
	for {
		state, applied := n.stateMove.Wait(), n.applied.Wait()
		if ok(n.Status()) {
			return nil
		}
		select {
		case <-state:
		case <-applied:
		case <-t.C:
		case <-n.closed:
			if ok(n.Status()) {
				return nil
			}
			return kverr.ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// View returns the latest view that this node knows of.
func (n *Node) View() cluster.View { return n.coord.View() }
