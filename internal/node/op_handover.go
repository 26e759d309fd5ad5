package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/replica"
)

// A hand-over makes another member of the in-sync set the primary while this one is alive. It has
// four steps:
//
//   1. The coordinator decides that a transition of the group begins. No lease is granted while it
//      is open.
//   2. This node holds its writes (Draining) until the other member has everything.
//   3. This node releases its lease (Fenced).
//   4. The coordinator decides the promotion of the other member.
//
// No node serves between the last two steps, so two nodes never serve at the same time.
//
// Whatever fails, a hand-over ends in one of two ways: its promotion is decided, or its
// cancellation is. After a cancellation, the promotion is refused for ever. Until one of the two is
// decided, this node does not serve again on its own.
//
// proposals asks for the cancellation. It sees from the view alone that a hand-over is open and
// that nobody carries it out. So it also cancels the hand-over of a process that has ended and was
// started again.

// handOver is the hand-over that this node is carrying out.
type handOver struct {
	id    cluster.TransitionID
	group cluster.GroupID
	epoch cluster.Epoch
	to    cluster.MemberID
	term  *insync.Term
}

var (
	errHandingOver = errors.New("the group is being handed over")
	errCancelled   = errors.New("the hand-over was cancelled")
)

// HandOver makes a member of the in-sync set the primary in this node's place. If to is "", this
// node chooses the member. If the error is nil, the change is decided, and the new primary has
// everything that was acknowledged.
//
// After an error this node continues to serve, unless another node took over meanwhile
// (ErrConflict) or the outcome is unknown (ErrUnconfirmed). In the second case the node keeps
// asking for the cancellation.
func (op *operator) HandOver(ctx context.Context, to cluster.NodeID) error {
	done, err := op.operation("hand over")
	if err != nil {
		return err
	}
	defer done()
	return kverr.InOp("hand over", to, op.handOver(ctx, to))
}

func (op *operator) handOver(ctx context.Context, to cluster.NodeID) error {
	began := time.Now()
	h, err := op.successor(to)
	if err != nil {
		return err
	}
	op.handing.Store(h)
	op.handed.Store(uint64(h.epoch))
	err = op.carryOver(ctx, h)
	op.handing.Store(nil)
	op.drv.kick()
	// Whatever carryOver returned, only the view tells how the hand-over ended.
	wctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.ProposeTimeout)
	defer cancel()
	if werr := op.state.WaitView(wctx, h.over); werr != nil {
		return errors.Join(kverr.ErrUnconfirmed, werr, err)
	}
	g := op.coord.View().Groups[h.group]
	switch {
	case g.Epoch == h.epoch:
		return notHappened(err)
	case g.Primary != h.to:
		return fmt.Errorf("%w: node %q took over meanwhile", kverr.ErrConflict, g.Primary.Node)
	}
	// If the time allows, wait until this node has obeyed the new view.
	_ = op.state.Wait(wctx, func(s *state.Snapshot) bool { return s.Machine.Epoch > h.epoch })
	op.log.Info("handed over", "to", h.to.Node, "epoch", uint64(g.Epoch), "took", time.Since(began))
	return nil
}

// over reports whether the view shows that the hand-over has ended.
func (h *handOver) over(v cluster.View) bool {
	g, ok := v.Groups[h.group]
	return !ok || g.Epoch > h.epoch ||
		g.Transition.ID != h.id && g.Transition.Kind != cluster.Failover
}

// successor checks that this node can hand over, and chooses the member that takes over.
func (op *operator) successor(to cluster.NodeID) (*handOver, error) {
	s := op.state.Load()
	g, ok := op.coord.View().Groups[s.Machine.Group]
	if s.Machine.State != replica.Primary || s.Term == nil || !ok || g.Epoch != s.Machine.Epoch {
		return nil, &kverr.OpError{Op: "hand over", Peer: to,
			Err:  fmt.Errorf("%w: this node is %v", kverr.ErrInvalid, s.Machine.State),
			Hint: "run it on the primary"}
	}
	h := &handOver{id: cluster.NewTransitionID(), group: g.ID, epoch: g.Epoch, term: s.Term}
	for _, m := range g.InSync() {
		if m == op.state.Member() || to != "" && m.Node != to || !op.linked(m) {
			continue
		}
		if h.to == (cluster.MemberID{}) || s.Term.Position(m) > s.Term.Position(h.to) {
			h.to = m
		}
	}
	if h.to != (cluster.MemberID{}) {
		return h, nil
	}
	e := &kverr.OpError{Op: "hand over", Peer: to,
		Hint: "name a replica that is in sync (Status lists them)"}
	m, member := g.Member(to)
	switch {
	case to == op.cfg.ID:
		e.Err = fmt.Errorf("%w: this node is the primary already", kverr.ErrInvalid)
	case to == "":
		e.Err = fmt.Errorf("%w: no replica is in sync", kverr.ErrInvalid)
	case !member:
		e.Err = fmt.Errorf("%w: node %q is not in the group of this one", kverr.ErrInvalid, to)
	case m.InSync:
		e.Err = fmt.Errorf("%w: node %q has no link to this one", kverr.ErrInvalid, to)
		e.Hint, e.Heals = "wait until it has, or name another", true
	default:
		e.Err = fmt.Errorf("%w: node %q is not in sync", kverr.ErrInvalid, to)
		e.Hint, e.Heals = "wait until it is", true
	}
	return nil, e
}

// linked reports whether a replica has a link that is up, and has caught up on it.
func (op *operator) linked(m cluster.MemberID) bool {
	for _, s := range op.sender.Sessions() {
		if s.Member == m && s.CaughtUp() {
			return true
		}
	}
	return false
}

// carryOver carries out the steps of the hand-over.
func (op *operator) carryOver(ctx context.Context, h *handOver) error {
	if err := op.lease.Renew(ctx, h.term); err != nil { // the last one before the transition
		return err
	}
	bctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.ProposeTimeout)
	_, err := op.propose(bctx, func(v cluster.View) (cluster.Command, error) {
		g, ok := v.Groups[h.group]
		switch {
		case !ok || g.Epoch != h.epoch:
			return nil, kverr.ErrFenced
		case g.Transition.ID == h.id:
			return nil, nil
		}
		return cluster.Begin{On: g.On(), Kind: cluster.HandOver, ID: h.id, To: h.to.Node}, nil
	})
	cancel()
	if err != nil {
		return err
	}
	op.drv.kick()
	if err := op.drain(ctx, h); err != nil {
		return err
	}
	if err := op.stepDown(ctx, errHandingOver); err != nil {
		return err
	}
	// If the release does not arrive at the coordinator, the lease has to end by itself.
	ctx, cancel = op.cfg.WithTimeout(ctx, op.cfg.Lease()+op.cfg.ProposeTimeout)
	defer cancel()
	reignID := cluster.NewUnforcedReignID()
	_, err = op.proposeReleased(ctx, func(v cluster.View) (cluster.Command, error) {
		g, ok := v.Groups[h.group]
		switch {
		case !ok || g.Epoch != h.epoch:
			return nil, nil // decided, one way or another
		case g.Transition.ID != h.id:
			return nil, errCancelled
		}
		return op.promoteSuccessor(g, h, reignID)
	})
	return err
}

// promoteSuccessor returns the command that completes the hand-over. The new in-sync set is those
// members of the present one that have everything.
func (op *operator) promoteSuccessor(
	g cluster.Group, h *handOver, id cluster.ReignID,
) (cluster.Command, error) {
	seal := op.sealAt(h.id)
	p := cluster.Promote{On: g.On(), ID: h.id, Primary: h.to, Reign: id,
		First: max(seal.Next, g.First+1)}
	for _, m := range g.InSync() {
		if m == op.state.Member() || h.term.Reached(m, seal.LSN) {
			p.InSync = append(p.InSync, m)
		}
	}
	if !h.term.Reached(h.to, seal.LSN) {
		return nil, fmt.Errorf("%w: node %q does not have the whole log", kverr.ErrFenced,
			h.to.Node)
	}
	return p, nil
}

// drain waits until the driver holds the writes, and then until every member of the in-sync set has
// everything. When the time is up, it is enough that this node and the successor have everything:
// the other members catch up with the new primary.
func (op *operator) drain(ctx context.Context, h *handOver) error {
	// No lease is granted while the transition is open. So the present lease must not end before
	// the writes that wait are answered.
	limit := min(op.cfg.DrainTimeout, op.cfg.Lease()) / 2
	ctx, cancel := op.cfg.WithTimeout(ctx, limit)
	defer cancel()
	if err := op.state.Wait(ctx, func(s *state.Snapshot) bool {
		return s.Machine.State != replica.Primary || s.Term != h.term
	}); err != nil {
		return fmt.Errorf("hold writes: %w", err)
	}
	if s := op.state.Load(); s.Machine.State != replica.Draining || s.Term != h.term {
		return fmt.Errorf("%w: this node is %v", kverr.ErrFenced, s.Machine.State)
	}
	end := op.ring.Last() // the log's gate is closed: nothing is appended after this
	err := h.term.Wait(ctx, end)
	if err == nil && op.lease.HeldBy(h.term) {
		h.term.Drained.Store(uint64(end))
	}
	// The next term begins after this node's seal, so that must not be less than the successor has.
	if err != nil && op.disk != nil && op.engine.Base().LSN < end {
		return fmt.Errorf("this node's disk does not reach the end of the log: %w", err)
	}
	if err != nil && !errors.Is(err, kverr.ErrFenced) && h.term.Reached(h.to, end) {
		err = nil
	}
	if err != nil {
		return fmt.Errorf("node %q does not reach the end of the log: %w", h.to.Node, err)
	}
	return nil
}

// notHappened returns the error of a hand-over that has not happened, as the view shows by now. err
// may still say that the outcome is unknown.
func notHappened(err error) error {
	if err == nil {
		return kverr.Both(kverr.ErrConflict, errCancelled)
	}
	if !errors.Is(err, kverr.ErrUnconfirmed) {
		return err
	}
	cause := kverr.Without(err, kverr.ErrUnconfirmed)
	for _, why := range []error{kverr.ErrNoQuorum, kverr.ErrFenced, context.DeadlineExceeded,
		context.Canceled} {
		if errors.Is(err, why) {
			return kverr.Both(errCancelled, cause)
		}
	}
	return kverr.Both(kverr.Both(kverr.ErrConflict, errCancelled), cause)
}

// abandoned returns the command that cancels a hand-over of this primary which nobody carries out,
// or nil.
func (op *operator) abandoned(g cluster.Group) cluster.Command {
	if g.Transition.Kind != cluster.HandOver || g.Primary != op.state.Member() {
		return nil
	}
	if h := op.handing.Load(); h != nil && h.id == g.Transition.ID {
		return nil
	}
	return cluster.Cancel{On: g.On(), ID: g.Transition.ID}
}

// HandOverAll begins the node's shutdown: it hands over to one of the replicas in sync. It tries
// them in turn, the one with the longest log first, until one takes over. If no other replica is
// left, it waits once, for at most a lease, for one that has just begun to follow, or that has yet
// to find this new primary.
// It is no error if a primary has no replica in sync, or if this node does not serve.
func (op *operator) HandOverAll(ctx context.Context) error {
	op.shuttingDown.Store(true)
	select {
	case op.admin <- struct{}{}:
		defer func() { <-op.admin }()
	case <-ctx.Done():
		return kverr.InOp("hand over", "", ctx.Err())
	case <-op.drv.done:
		return nil
	}
	var errs []error
	tried, waited := map[cluster.MemberID]bool{op.state.Member(): true}, false
	for {
		s := op.state.Load()
		g, _, listed := routing.Membership(op.coord.View(), op.state.Member())
		if s.Machine.State != replica.Primary || s.Term == nil || !listed || op.cfg.Standalone {
			return errors.Join(errs...)
		}
		best := cluster.MemberID{}
		for _, m := range g.InSync() {
			if !tried[m] && op.linked(m) &&
				(best.Node == "" || s.Term.Position(m) > s.Term.Position(best)) {
				best = m
			}
		}
		if best.Node == "" {
			if waited || !op.heirComes(ctx, s.Term, tried) {
				return errors.Join(errs...)
			}
			waited = true
			continue
		}
		tried[best] = true
		err := op.handOver(ctx, best.Node)
		if err == nil {
			op.drainRequests(ctx)
			return nil
		}
		errs = append(errs, kverr.InOp("hand over", best.Node, err))
		if ctx.Err() != nil {
			return errors.Join(errs...)
		}
		// After a cancelled hand-over, this node may be without a lease for a moment.
		if err := op.state.Wait(ctx, func(s *state.Snapshot) bool {
			return s.Machine.State != replica.Draining && s.Machine.State != replica.Fenced
		}); err != nil {
			return errors.Join(errs...)
		}
	}
}

// heirComes waits, for at most a lease, until a member that was not tried yet has caught up on a
// link and is in sync. It returns false at once if no member is close to that.
func (op *operator) heirComes(
	ctx context.Context, r *insync.Term, tried map[cluster.MemberID]bool,
) bool {
	ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.Lease())
	defer cancel()
	look := time.NewTicker(op.cfg.RetryMin)
	defer look.Stop()
	for {
		g, _, _ := routing.Membership(op.coord.View(), op.state.Member())
		_, end := op.ring.Bounds()
		comes := slices.ContainsFunc(g.Members,
			func(m cluster.Member) bool { return r.Awaits(m.MemberID) })
		for _, s := range op.sender.Sessions() {
			m, ok := g.Member(s.Member.Node)
			switch {
			case !ok || m.MemberID != s.Member || tried[m.MemberID]:
			case m.InSync && s.CaughtUp():
				return true
			default: // a member whose sync still runs is not worth the wait
				comes = comes || m.InSync || s.CaughtUp() || s.Sent() >= end
			}
		}
		if !comes {
			return false
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return false
		}
	}
}

// drainRequests waits until the requests of other nodes are answered. New requests are refused, so
// that their senders ask the new primary.
func (op *operator) drainRequests(ctx context.Context) {
	ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.Lease())
	defer cancel()
	op.Peers.Drain(ctx)
}
