package node

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
)

// waitAnnounced waits until the cluster knows this process. That is soon after Open, unless the
// coordinator has no quorum. The wait ends after ProposeTimeout, with ErrNoQuorum.
func (n *Node) waitAnnounced(ctx context.Context) error {
	ctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.ProposeTimeout)
	defer cancel()
	err := n.state.WaitView(ctx, n.state.AnnouncedIn)
	if err != nil && !errors.Is(err, kverr.ErrClosed) {
		return kverr.Both(kverr.ErrNoQuorum, err)
	}
	return err
}

// Wait waits until ok returns true for the node's status. It looks whenever the state, the view or
// the position of the store moves, and every 10 ms.
func (n *Node) Wait(ctx context.Context, ok func(Status) bool) error {
	t := time.NewTicker(10 * time.Millisecond)
	defer t.Stop()
	for {
		state, applied := n.state.Moved.Wait(), n.link.Applied.Wait()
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
