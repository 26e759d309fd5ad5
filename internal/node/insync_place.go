package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/replica"
)

// waitPlace waits until this node leads the group or is in sync in it. That is what a nil error of
// Replicate and Join means: a failover may choose the node, which then has everything that was
// acknowledged.
//
// over reports that this will not happen any more. since is the number of syncs that were done
// before. So a node that catches up and loses its link at the same moment still counts as having
// followed.
//
// When ctx ends, the error tells what is missing. It does so too when no data has arrived for
// SyncPatience.
func (n *Node) waitPlace(
	ctx context.Context, g cluster.GroupID, since uint64, over func(*state.Snapshot) bool,
) error {
	var err error
	placed := false // as of the last look: a moment later the node may have lost its place
	began := time.Now()
	for pause := n.cfg.ProposeTimeout; ; pause = min(2*pause, time.Hour) {
		left := n.cfg.SyncPatience - min(time.Since(began), time.Since(n.link.LastBytes()))
		wctx, cancel := context.WithTimeout(ctx, min(pause, max(left, n.cfg.RetryMin)))
		err = n.state.Wait(wctx, func(s *state.Snapshot) bool {
			placed = n.placed(s, g, since)
			return placed || over(s)
		})
		cancel()
		if err == nil || ctx.Err() != nil || !errors.Is(err, context.DeadlineExceeded) {
			break
		}
		s := n.state.Load()
		if left <= 0 && s.Machine.State != replica.Joining { // a joining node gives up by itself
			return fmt.Errorf("%w; no data has arrived for %v", n.missing(s, g), n.cfg.SyncPatience)
		}
		// A running sync logs its own progress.
		if s.Machine.State != replica.Joining && s.Machine.State != replica.Resyncing {
			// The first time is no reason to warn: the primary may first have to notice that
			// another member is gone.
			level := hclog.Info
			if pause > n.cfg.ProposeTimeout {
				level = hclog.Warn
			}
			n.log.Log(level, "waiting to be in sync", "group", g, "missing", n.missing(s, g))
		}
	}
	s := n.state.Load()
	switch {
	case placed, n.placed(s, g, since):
		return nil
	case err != nil && ctx.Err() != nil:
		return fmt.Errorf("%w: %w", n.missing(s, g), err)
	case err != nil:
		return err
	}
	if err = errors.Join(s.Cause, n.receiver.Progress().Err); err != nil {
		return err
	}
	return fmt.Errorf("%w: the attempt was ended", kverr.ErrRecovering)
}

// placed reports whether the node leads the group, or follows and is in the in-sync set that its
// own view shows. A view from before this process does not count.
func (n *Node) placed(s *state.Snapshot, id cluster.GroupID, since uint64) bool {
	v := n.coord.View()
	g, m, listed := routing.Membership(v, n.state.Member())
	switch {
	case !listed || s.Machine.Group != g.ID || !g.Continues(id):
		return false
	case s.Machine.State == replica.Primary:
		return true
	case !m.InSync || v.Nodes[m.Node].Incarnation != n.inc:
		return false
	}
	return s.Machine.State == replica.Following ||
		n.receiver.Counts.Done.Load() > since && !s.Machine.Info().Recovering
}

// replaced reports whether more syncs than since have been completed, and the node follows. Then a
// copy of the group's data has replaced what the node held before, and there is nothing to go back
// to.
func (n *Node) replaced(id cluster.GroupID, since uint64) bool {
	m := n.state.Load().Machine
	switch m.State {
	case replica.Following, replica.Resyncing, replica.Stale:
		return m.Group == id && n.receiver.Counts.Done.Load() > since
	}
	return false
}

// missing returns an error that tells why a node is not in sync in the group yet. It matches
// ErrRecovering.
func (n *Node) missing(s *state.Snapshot, id cluster.GroupID) error {
	why := func(f string, args ...any) error {
		return fmt.Errorf("%w: "+f, append([]any{kverr.ErrRecovering}, args...)...)
	}
	g, ok := n.coord.View().Groups[id]
	p := n.receiver.Progress()
	switch {
	case ok && g.Primary == n.state.Member():
		return why("this node is named primary, and is %v: it has no lease yet", s.Machine.State)
	case g.UnsureCopy() != "":
		return why("%w", g.Copied())
	case ok && g.Transition.Kind == cluster.Failover, ok && g.Primary.IsZero():
		return why("the group has no primary now; a failover has to end first")
	case s.Machine.State == replica.Following:
		return why("caught up with %q, but not confirmed as in sync yet; "+
			"the primary has to propose it, and the coordinator to decide", g.Primary.Node)
	case p.Err != nil && !p.Running:
		return why("not caught up with %q; the last attempt failed: %w", g.Primary.Node, p.Err)
	case p.TotalBytes > 0:
		return why("still syncing with %q: %s, %d of %d bytes",
			g.Primary.Node, p.Phase, p.ReadBytes, p.TotalBytes)
	}
	return why("still syncing with %q: %v", g.Primary.Node, s.Machine)
}
