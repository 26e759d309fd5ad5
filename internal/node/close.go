package node

import (
	"context"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
)

// closeTimeout is how long Close waits for a disk that takes nothing.
const closeTimeout = 10 * time.Second

// Close ends the node. A primary releases its lease and hands nothing over. A replica asks to leave
// the in-sync set, and waits for that no longer than a lease. Close is idempotent. When it has
// returned, nothing of the node is running, unless it has given up on the disk.
func (n *Node) Close() error {
	n.closing.Do(func() {
		defer close(n.closed)
		close(n.leaving)
		n.drv.post(replica.Event{Kind: replica.Close}, nil)
		// The sign-off waits for the coordinator, so its time must not count against the disk.
		if !n.cfg.Standalone {
			n.signOff()
		}
		if n.disk == nil {
			n.closeErr = n.stop()
			return
		}
		job := wait.Start(n.stop)
		if job.Advances(n.closeLimit, n.disk.Steps) {
			n.closeErr = job.Err()
			return
		}
		n.abandon()
		n.closeErr = job.GiveUp(fmt.Errorf("%w: %w: the disk of node %q has taken nothing for %v; "+
			"its directory stays locked until the disk answers, or the process ends",
			kverr.ErrStorage, storage.ErrDisk, n.cfg.ID, closeTimeout))
	})
	return n.closeErr
}

// closeLimit returns how long Close waits without a step of the disk.
func (n *Node) closeLimit() time.Duration { return n.cfg.Stretch(closeTimeout) }

// abandon ends all requests when Close gives up. The driver may be stuck, so abandon publishes what
// the driver will publish when it gets to the event Close.
func (n *Node) abandon() {
	n.tasks.Cancel()
	s := n.state.Load()
	if s.Machine.State == replica.Closed {
		return
	}
	if s.Term != nil {
		s.Term.Fence()
	}
	closed := &state.Snapshot{Machine: s.Machine, Since: time.Now()}
	closed.Machine.State, closed.Machine.Phase = replica.Closed, replica.NoPhase
	n.state.Serving.Store(nil)
	n.state.Store(closed)
	n.state.Moved.Notify()
}

// wantsNoLease reports whether the node is being reset or closed.
func (n *Node) wantsNoLease() bool {
	select {
	case <-n.leaving:
		return true
	default:
		return n.Operator.resetting.Load() != nil
	}
}

// stop waits for all parts of the node. It may wait for the disk for ever.
func (n *Node) stop() error {
	<-n.drv.done
	n.tasks.Cancel()
	n.Peers.Close()
	for _, r := range n.remove {
		r()
	}
	_ = n.loops.Wait()
	n.tasks.Wait()
	n.observers.close()
	if err := n.engine.Close(); err != nil {
		return kverr.Both(kverr.ErrStorage, err)
	}
	return nil
}

// signOff tells the coordinator that the node is closing. It does not wait for the disk.
func (n *Node) signOff() {
	ctx, cancel := n.cfg.WithTimeout(context.Background(), n.cfg.Lease())
	defer cancel()
	driver, stop := n.cfg.WithTimeout(ctx, n.cfg.Lease()/2)
	defer stop()
	select {
	case <-n.drv.done:
		// The link must be gone by now. On a link that is up, the node reports that it has caught
		// up, and the primary would take it back into the set.
		n.leaveSet(ctx)
	case <-driver.Done():
		// The driver waits for the disk. No later heartbeat asks for the lease (wantsNoLease), and
		// after the release no earlier one gets it.
		if s := n.state.Load(); s.Machine.Info().Role == replica.RolePrimary {
			n.lease.Release(s.Machine)
		}
	}
	if !n.cfg.Worker {
		n.lease.Goodbye(ctx)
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
