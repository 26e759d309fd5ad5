package node

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/replica"
)

// Close ends the node. A primary releases its lease and hands nothing over. A replica asks to leave
// the in-sync set, and waits for that no longer than a lease. Close is idempotent. When it has
// returned, nothing of the node is running.
func (n *Node) Close() error {
	n.closing.Do(func() {
		defer close(n.closed)
		ctx, cancel := n.cfg.WithTimeout(context.Background(), n.cfg.Lease())
		n.drv.post(replica.Event{Kind: replica.Close}, nil)
		<-n.drv.done
		// The link must be gone by now. On a link that is up, the node reports that it has caught
		// up, and the primary would take it back into the set.
		n.leaveSet(ctx)
		if !n.cfg.Worker {
			n.lease.Goodbye(ctx)
		}
		cancel()
		n.stop()
	})
	<-n.closed
	return n.closeErr
}

func (n *Node) stop() {
	n.tasks.Cancel()
	n.Requests.Close()
	for _, r := range n.remove {
		r()
	}
	_ = n.loops.Wait()
	n.tasks.Wait()
	n.observers.close()
	if err := n.engine.Close(); err != nil {
		n.closeErr = kverr.Both(kverr.ErrStorage, err)
	}
}

// leaveSet asks the coordinator to remove this node from the in-sync set, so that writers no longer
// wait for it. It does so only while the primary is there. Otherwise the set might be left with
// nobody but a primary that is dead, and no member that holds everything could take over.
func (n *Node) leaveSet(ctx context.Context) {
	if !n.followsLiving(ctx) {
		return
	}
	_, _ = n.propose(ctx, func(v cluster.View) (cluster.Command, error) {
		g, m, listed := routing.Membership(v, n.state.Member())
		if !listed || g.Primary == m.MemberID || v.Leaving(m) || !n.state.Announced() ||
			g.Transition.Kind == cluster.Failover {
			return nil, nil // if it is not announced, another process runs under this ID already
		}
		if n.cfg.Hosted && m.InSync && insync.Hosts(g) <= n.cfg.Need() &&
			!hasStandIn(g, n.cfg.Delays()) {
			// No write succeeds without this node anyway. If all hosts are stopping, it may be back
			// before the primary, and can take over only from within the set.
			return nil, nil
		}
		return cluster.Shrink{On: g.On(), By: m.MemberID, Member: m.MemberID}, nil
	})
}

// followsLiving reports whether this node is a replica whose primary serves. Another process may
// answer at the primary's address, or the primary may have failed.
func (n *Node) followsLiving(ctx context.Context) bool {
	v := n.coord.View()
	g, m, listed := routing.Membership(v, n.state.Member())
	if !listed || g.Primary == m.MemberID || n.cfg.Transport == nil {
		return false
	}
	ctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.Lease()/4)
	defer cancel()
	return n.Operator.hello(ctx, g, v.Nodes[g.Primary.Node]) == nil
}
