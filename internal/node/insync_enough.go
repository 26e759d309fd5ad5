package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
)

// enoughMembers returns nil if as many members are in sync as MinInSync requires. Others may know
// of a new member before this node does: its Join may have returned already. So while the outcome
// of its entry is unknown here, enoughMembers waits, but no longer than a lease.
func (n *Node) enoughMembers(ctx context.Context, r *reign) error {
	need := n.cfg.MinInSync
	if need <= 1 || n.copies(r) >= need {
		return nil
	}
	wctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.Lease())
	defer cancel()
	over := func(s *snapshot) bool { return s.reign != r }
	err := n.waitState(wctx, func(s *snapshot) bool {
		return over(s) || n.copies(r) >= need || !r.entering()
	})
	switch has := n.copies(r); {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, kverr.ErrClosed):
		return err
	case over(n.state.Load()):
		return kverr.Both(kverr.ErrNoOwner, replog.ErrGateClosed) // the request goes to the next primary
	case has < need:
		return fmt.Errorf("%w: %d of %d; attach replicas, or lower MinInSync",
			kverr.ErrNotEnoughReplicas, has, need)
	}
	return nil
}

// copies returns what counts for MinInSync. Before a split, a host may run two members. They share
// a disk, so they count as one.
func (n *Node) copies(r *reign) int {
	if !n.cfg.Hosted {
		return r.members()
	}
	return int(r.hosts.Load())
}

func hostsInSync(g cluster.Group) int {
	return hostsInSyncWith(g, func(cluster.MemberID) bool { return true })
}

// members returns the size of the in-sync set that the view shows.
func (g *reign) members() int { return int(g.inSync.Load()) }

// entering reports whether a member's entry was proposed or it is recalled, and the view does not
// show the outcome yet.
func (g *reign) entering() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, r := range g.required {
		if (r.proposed || g.sidelined[id].recalled) && !r.inView {
			return true
		}
	}
	return false
}
