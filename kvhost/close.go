package kvhost

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

const (
	handOverTimeout = 10 * time.Second // not stretched: supervisors wait for a fixed time
	signOffTimeout  = 2 * time.Second
)

// Close stops the host. Its primaries first hand over, for at most 10 s. Then the nodes, the
// coordinator and the host's own transport close. Close takes no context, because that of a signal
// has ended by now. Requests that are under way through this host fail, so stop your own server
// first.
//
// It is no error if no other host takes over, as when all stop together: the data is on the disk.
// Close is idempotent. When it returns, nothing of the host is running.
func (h *Host) Close() error {
	h.closing.Do(func() { h.closeErr = h.shutdown() })
	return h.closeErr
}

func (h *Host) shutdown() error {
	h.end()
	h.loops.Wait()
	last := h.node.Status()
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	h.loops.Go(func() {
		h.waitLeaderless(ctx)
		cancel()
	})
	handErr := h.shutNodesDown(ctx)
	cancel()
	h.loops.Wait()
	err := inParallel(h.Nodes(), (*kv.Node).Close) // repeats the outcome of closing alone
	if handErr != nil && err == nil {
		h.cfg.Logger.Warn("no other host took over", "error", handErr)
	}
	h.signOff(last)
	h.leaveView()
	return errors.Join(err, h.coord.Close(), h.closeTransport())
}

// shutNodesDown hands all groups over at once. Before a split, a primary may have a replica on its
// own host. That one closes first, so that it does not take over.
func (h *Host) shutNodesDown(ctx context.Context) error {
	var siblings, rest []*kv.Node
	for _, n := range h.Nodes() {
		if s := n.Status(); s.Primary != s.ID && cluster.NodeID(s.Primary).Host() == h.cfg.ID {
			siblings = append(siblings, n)
		} else {
			rest = append(rest, n)
		}
	}
	shut := func(n *kv.Node) error { return n.Shutdown(ctx) }
	return errors.Join(inParallel(siblings, shut), inParallel(rest, shut))
}

// waitLeaderless returns when ctx ends, or the voters have had no leader for longer than an
// election takes. Then the other hosts have stopped too, and no hand-over can be decided.
func (h *Host) waitLeaderless(ctx context.Context) {
	election := 2 * h.coord.Lease()
	for led := time.Now(); time.Since(led) < h.stretch(election) && sleep(ctx, readyPoll); {
		if h.coord.Status().Leader != "" {
			led = time.Now()
		}
	}
}

// signOff removes a host without data from the view. Such hosts often have a new name at each
// start, and a leader of the previous release does not forget them.
func (h *Host) signOff(s kv.Status) {
	v := h.coord.View()
	me := v.Nodes[cluster.NodeID(s.ID)]
	_, member := v.GroupOf(me.ID)
	if _, holds := v.Hosts[s.ID]; holds || member || h.cfg.isPeer ||
		me.Incarnation != s.Incarnation {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), h.stretch(signOffTimeout))
	defer cancel()
	if _, err := h.coord.Propose(ctx, cluster.Forget{Node: me.MemberID()}); err != nil {
		h.cfg.Logger.Info("this host stays in the view", "error", err)
	}
}
