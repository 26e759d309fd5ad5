package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/replica"
)

// propose builds a command from the present view and has the coordinator decide it. If the command
// is refused because the view has changed, propose builds it again. build returns nil if there is
// nothing to decide. An error that leaves the outcome open matches ErrUnconfirmed.
func (n *Node) propose(
	ctx context.Context, build func(cluster.View) (cluster.Command, error),
) (cluster.View, error) {
	for try := 0; ; try++ {
		on := n.coord.View()
		decidedOn := on.Version
		c, err := build(on)
		if err == nil && c != nil {
			err = n.state.Explained(ctx.Err()) // nothing was proposed yet
		}
		if err != nil || c == nil {
			return on, err
		}
		v, err := n.coord.Propose(ctx, c)
		switch {
		case err == nil:
			return v, nil
		case try < 100 && ctx.Err() == nil && !errors.Is(err, cluster.ErrUnavailable) &&
			n.coord.View().Version != decidedOn:
			continue // refused, and the view has changed since: build it again
		case try < 100 && decidedAgainst(err) && n.newerView(ctx, on, c, err):
			continue
		case errors.Is(err, cluster.ErrUnavailable):
			return v, fmt.Errorf("%w: %w: %w", kverr.ErrUnconfirmed, kverr.ErrNoQuorum, err)
		case ctx.Err() != nil:
			return v, kverr.Both(kverr.ErrUnconfirmed, err)
		}
		return v, err
	}
}

// newerView waits for the next view when the coordinator refuses a command that our view allows, or
// when it calls a command stale that is not stale on our view. The coordinator must know a newer
// view then, which is on its way here. newerView waits no longer than a lease, because the refusal
// may have had another reason.
func (n *Node) newerView(
	ctx context.Context, on cluster.View, c cluster.Command, refusal error,
) bool {
	stale := errors.Is(refusal, cluster.ErrStaleCommand)
	if _, err := on.Apply(c); err != nil && (!stale || errors.Is(err, cluster.ErrStaleCommand)) {
		return false
	}
	ctx, cancel := n.cfg.WithTimeout(ctx, n.cfg.Lease())
	defer cancel()
	return n.state.WaitView(ctx,
		func(v cluster.View) bool { return v.Version != on.Version }) == nil
}

// proposeReleased is propose for a command that the coordinator refuses until it has received this
// node's release of its lease.
func (op *operator) proposeReleased(
	ctx context.Context, build func(cluster.View) (cluster.Command, error),
) (cluster.View, error) {
	for {
		v, err := op.propose(ctx, build)
		if !errors.Is(err, cluster.ErrAlive) {
			return v, err
		}
		select {
		case <-time.After(op.cfg.RetryMin):
		case <-ctx.Done():
			return v, fmt.Errorf("%w: %w", kverr.ErrUnconfirmed, err)
		}
	}
}

// operation lets only one operator command run at a time. The caller calls the returned function
// when the command has ended.
func (op *operator) operation(name string) (func(), error) {
	if op.cfg.Worker {
		return nil, &kverr.OpError{Op: name, Hint: "call it on a host with a Dir",
			Err: fmt.Errorf("%w: a worker holds no data", kverr.ErrInvalid)}
	}
	select {
	case op.admin <- struct{}{}:
	default:
		return nil, &kverr.OpError{Op: name, Err: kverr.ErrBusy,
			Hint: "wait for the other command, or cancel its context", Heals: true}
	}
	done := func() { <-op.admin }
	if r := op.restoring.Load(); r != nil {
		select {
		case <-*r:
		default:
			done()
			return nil, &kverr.OpError{Op: name,
				Err: fmt.Errorf("%w: the membership from before a failed Replicate is "+
					"being restored", kverr.ErrBusy),
				Hint: "wait until the coordinator decides", Heals: true}
		}
	}
	if op.state.Load().Machine.State == replica.Closed {
		done()
		return nil, kverr.ErrClosed
	}
	return done, nil
}
