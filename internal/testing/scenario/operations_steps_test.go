//go:build heavy

package scenario

import (
	"context"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// opsHost is one host of a cluster: a node on disk in the group "orders", and its coordinator. Its
// methods are the procedures in the godoc of consensus. operations_test.go runs them
// in virtual time.
type opsHost struct {
	id, dir  string
	peers    []consensus.Peer // the first voters
	joins    bool             // a voter that is added later
	settings cluster.Options  // the same everywhere
	timing   consensus.Timing
	t        transport.Transport
	c        *consensus.Coordinator
	n        *kv.Node
}

// voter returns the options of a voter: one of the first, or one that is added later.
func (h *opsHost) voter() consensus.Options {
	id, dir, t, peers := h.id, h.dir, h.t, h.peers

	o := consensus.Options{ID: id, Dir: filepath.Join(dir, "raft"), Transport: t, Peers: peers}
	o.Cluster, o.Timing = h.settings, h.timing
	if h.joins {
		o.Voter = true // it does not found a cluster, but waits for AddVoter
	}
	return o
}

// follower returns the options of a host that is not a voter.
func (h *opsHost) follower() consensus.Options {
	id, t, peers := h.id, h.t, h.peers

	o := consensus.Options{ID: id, Transport: t, Peers: peers} // no Dir

	o.Cluster, o.Timing = h.settings, h.timing
	return o
}

// start opens the coordinator and the node.
func (h *opsHost) start(ctx context.Context, o consensus.Options) (err error) {
	id, dir, t := h.id, h.dir, h.t
	c, err := consensus.Open(ctx, o)
	if err != nil {
		return err
	}
	h.c = c
	n, err := kv.Open(ctx, kv.Options{ID: id, Dir: filepath.Join(dir, "data"), Sync: kv.SyncNever, Transport: t, Coordinator: c})
	if err != nil {
		return err
	}
	h.n = n
	return n.Join(ctx, "orders")
}

// stop closes them, as a handler of SIGTERM does.
func (h *opsHost) stop(ctx context.Context) error {
	n, c := h.n, h.c
	h.n, h.c = nil, nil
	return errors.Join(
		n.Shutdown(ctx),
		c.Close(),
	)
}

// waitHealthy returns when the group of this node has that many members in sync, and the node
// follows, or leads with a link to each of them.
func waitHealthy(ctx context.Context, n *kv.Node, members int) error {
	return n.Wait(ctx, func(s kv.Status) bool {
		g, ok := n.View().Groups[s.Group]
		if !ok || g.Transition.Kind != cluster.NoTransition || len(g.InSync()) != members {
			return false
		}
		missing := func(r kv.ReplicaStatus) bool { return !r.InSync || !r.Linked }
		return s.State == replica.Following ||
			s.State == replica.Primary && !slices.ContainsFunc(s.Replicas, missing)
	})
}

// retry repeats a call while its error passes by itself: an *OpError that heals, or one of those
// given.
func retry(ctx context.Context, call func() error, passing ...error) error {
	for {
		err := call()
		var op *kv.OpError
		heals := errors.As(err, &op) && op.Heals && !errors.Is(err, kv.ErrUnconfirmed)
		if !heals && !slices.ContainsFunc(passing, func(p error) bool { return errors.Is(err, p) }) {
			return err
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return err
		}
	}
}

// promote makes this host's coordinator, which was opened with Voter, a voter. The leader is the
// host whose coordinator leads.
func (h *opsHost) promote(ctx context.Context, leader *opsHost) error {
	c, id, t := h.c, h.id, h.t

	add := func() error { return c.AddVoter(ctx, consensus.Peer{ID: id, Addr: t.Addr()}) }
	if err := retry(ctx, add, cluster.ErrUnavailable); err != nil { // unknown: add it again
		return err
	}
	for last := leader.c.Status().Last; c.Status().Applied < last; { // until it has caught up
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	return nil
}

// leave removes this host for good. The other host stays.
func (h *opsHost) leave(ctx context.Context, other *opsHost) error {
	id, n, c := h.id, h.n, h.c

	if err := n.Shutdown(ctx); err != nil { // a primary hands over first
		return err
	}
	forget := func() error { return other.n.Forget(ctx, id) }
	if err := retry(ctx, forget, cluster.ErrAlive); err != nil { // alive for about a lease
		return err
	}
	remove := func() error { return other.c.RemoveVoter(ctx, id) }
	if err := retry(ctx, remove, cluster.ErrUnavailable); err != nil { // unknown: remove it again
		return err
	}
	if err := c.Close(); err != nil {
		return err
	}

	h.n, h.c = nil, nil
	return nil
}

// alone makes this host, which is stopped, the only voter, and starts it.
func (h *opsHost) alone(ctx context.Context) error {
	o := h.voter()

	if err := consensus.Recover(ctx, o); err != nil {
		return err
	}

	return h.start(ctx, o)
}

// restore makes this host, which is Unassigned, the primary of the group with the data of a backup.
func (h *opsHost) restore(ctx context.Context, full io.Reader) error {
	n := h.n

	result, err := kv.Restore(ctx, n, full) // add kv.Incremental(file) for each incremental backup
	if err != nil {
		return err
	}
	_, err = n.AssignSlots(ctx, result.Slots, kv.Adopt(), kv.GroupName("orders"))

	return err
}

// followAnew makes this host a replica of the group's new primary. Its data of the former group
// stays until the sync is complete.
func (h *opsHost) followAnew(ctx context.Context, primary string) error {
	n := h.n

	leads := func(kv.Status) bool {
		g, ok := n.View().GroupNamed("orders")
		return ok && g.Primary.Node == cluster.NodeID(primary)
	}
	if err := n.Wait(ctx, leads); err != nil { // the view may reach this node a moment later
		return err
	}
	return n.Replicate(ctx, primary)
}
