package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// Replicate makes this node a replica of a primary. It returns nil once the node is in sync, or
// with async once the node follows. If it fails, the node is again what it was before. If the
// coordinator does not agree to that in time, the error matches ErrUnconfirmed.
func (op *operator) Replicate(ctx context.Context, primary cluster.NodeID, async bool) error {
	done, err := op.operation("replicate")
	if err != nil {
		return err
	}
	defer done()
	return op.replicate(ctx, primary, async, false)
}

// replicate makes the node a replica of a primary. If it fails, the node is again what it was. With
// stay, the end of ctx does not undo a sync that is under way.
func (op *operator) replicate(ctx context.Context, primary cluster.NodeID, async, stay bool) error {
	g, err := op.checkPrimary(ctx, primary)
	if err != nil {
		return err
	}
	_ = op.waitAnnounced(ctx) // otherwise the coordinator's error says what is wrong
	former, _, wasMember := routing.Membership(op.coord.View(), op.state.Member())
	since := op.receiver.Counts.Done.Load()
	leading := wasMember && op.leadsNothing() // it leads an empty group: nothing to restore
	idle := op.stray(op.coord.View()) != nil  // nobody has ordered it into its former group
	if wasMember && former.ID == g.ID && op.state.Load().Machine.State != replica.Unassigned {
		return op.waitFollowing(ctx, g.ID, since, async)
	}
	if wasMember {
		if err := op.keepsLastCopy(ctx); err != nil {
			return kverr.InOp("replicate", primary, err)
		}
		if err := op.detach(ctx); err != nil {
			return kverr.InOp("replicate", primary, err)
		}
	}
	decided, err := op.propose(ctx, func(v cluster.View) (cluster.Command, error) {
		now, ok := v.Groups[g.ID]
		if !ok || now.Primary.Node != primary {
			return nil, fmt.Errorf("%w: it is not primary any more", kverr.ErrNoOwner)
		}
		return cluster.AddMember{On: now.On(), Member: op.state.Member()}, op.recordOrder(g.ID)
	})
	if err == nil {
		if err = op.waitFollowing(ctx, g.ID, since, async); err == nil {
			return nil
		}
		if op.replaced(g.ID, since) {
			return &kverr.OpError{Op: "replicate", Peer: primary,
				Err:   kverr.Both(kverr.ErrUnconfirmed, err),
				Heals: true,
				Hint: "the node has a copy and follows, " +
					"and is in sync when the primary confirms it; Detach ends that"}
		}
		if stay && ctx.Err() != nil {
			return &kverr.OpError{Op: "replicate", Peer: primary, Err: err, Heals: true,
				Hint: "the node continues to copy the group's data; " +
					"call Join again to wait for it, or Detach to end that"}
		}
	}
	rerr := op.putBack(ctx, former, wasMember && !leading && !idle, decided.Version)
	if rerr != nil {
		return kverr.InOp("replicate", primary,
			fmt.Errorf("%w: %w; the former membership is not restored yet: %w",
				kverr.ErrUnconfirmed, err, rerr))
	}
	return kverr.InOp("replicate", primary, err)
}

// checkPrimary checks the request and dials the primary, before anything is proposed or changed. If
// the view does not know the primary, or not as a primary, that may have changed a moment ago: this
// node hears of a view later than the node that proposed it. So checkPrimary returns such an error
// only after the time of a lease.
func (op *operator) checkPrimary(
	ctx context.Context, primary cluster.NodeID,
) (cluster.Group, error) {
	wctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.Lease())
	defer cancel()
	for {
		moved := op.state.Moved.Wait()
		g, err := op.checkPrimaryOnce(ctx, primary)
		if !errors.Is(err, errNotYet) {
			return g, err
		}
		select {
		case <-moved:
		case <-wctx.Done():
			return g, err
		}
	}
}

// errNotYet marks an error that a later view may fix.
var errNotYet = errors.New("as far as this node knows")

func (op *operator) checkPrimaryOnce(
	ctx context.Context, primary cluster.NodeID,
) (cluster.Group, error) {
	fail := func(err error, hint string) (cluster.Group, error) {
		return cluster.Group{}, &kverr.OpError{Op: "replicate", Peer: primary, Err: err, Hint: hint}
	}
	if primary == op.cfg.ID {
		return fail(fmt.Errorf("%w: a node cannot replicate itself", kverr.ErrInvalid),
			"name another node")
	}
	if op.cfg.Transport == nil {
		return fail(fmt.Errorf("%w: this node has no transport", kverr.ErrInvalid),
			"open it with Options.Transport")
	}
	v := op.coord.View()
	info, ok := v.Nodes[primary]
	if !ok {
		return fail(fmt.Errorf("%w in the cluster, %w", cluster.ErrUnknownNode, errNotYet),
			"check the ID; a node is known once it was opened with the same coordinator")
	}
	g, ok := v.GroupOf(primary)
	if !ok || g.Primary.Node != primary {
		return fail(fmt.Errorf("%w: it is not a primary, %w", kverr.ErrInvalid, errNotYet),
			"name the primary of its group, or assign it slots first")
	}
	if op.leads() && !op.leadsNothing() {
		return fail(fmt.Errorf("%w: this node leads a group itself", kverr.ErrInvalid),
			"release its slots and Detach it, or hand over first")
	}
	if s := op.state.Load(); s.Machine.State == replica.Failed {
		return fail(kverr.Both(kverr.ErrStorage, s.Cause), "Reset the node first")
	}
	if err := op.hello(ctx, g, info); err != nil {
		return fail(err, "is it running, and of this cluster?")
	}
	return g, nil
}

// hello asks a primary whether it would accept an offer.
func (op *operator) hello(ctx context.Context, g cluster.Group, info cluster.NodeInfo) error {
	ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.ConnectTimeout)
	defer cancel()
	head, err := op.cfg.Greeter().Greet(ctx, transport.Peer{ID: info.ID, Addr: info.Addr}, g.ID)
	if err != nil {
		return err
	}
	d := codec.Decoder{B: head}
	switch wire.Kind(d.U8()) {
	case wire.KindWelcome:
		return nil
	case wire.KindRefuse:
		r, err := wire.DecodeRefusal(&d)
		if err != nil {
			return err
		}
		return r
	}
	return codec.ErrMalformed
}

// waitFollowing waits until the node is in sync (with async, until it has begun to follow), or has
// given up. since is for waitPlace.
func (op *operator) waitFollowing(
	ctx context.Context, g cluster.GroupID, since uint64, async bool,
) error {
	former := op.state.Load().Machine.Group
	in := func(s *state.Snapshot) bool { // a split may take the node along as soon as it is in sync
		m := s.Machine
		return m.State != replica.Unassigned &&
			(m.Group == g || m.Group != former && op.coord.View().Groups[m.Group].Continues(g))
	}
	if async {
		return op.state.Wait(ctx, in)
	}
	started := false
	return op.waitPlace(ctx, g, since, func(s *state.Snapshot) bool {
		started = started || in(s)
		return started && !in(s)
	})
}

// restoreGrace is how much longer than its context a failed Replicate may take. With a quorum, that
// is enough to restore the former membership.
const restoreGrace = 200 * time.Millisecond

// putBack restores the former membership. It waits for that until restoreGrace after the end of
// ctx. The restoration then continues by itself, and other operator commands are refused until it
// has ended.
func (op *operator) putBack(
	ctx context.Context, former cluster.Group, wasMember bool, decided uint64,
) error {
	ended := make(chan struct{})
	op.restoring.Store(&ended)
	var err error
	op.tasks.Go(func(context.Context) {
		defer close(ended)
		err = op.restoreMembership(former, wasMember, decided)
	})
	select {
	case <-ended:
		return err
	case <-op.tasks.Context().Done():
		return kverr.ErrClosed
	case <-ctx.Done():
	}
	grace := time.NewTimer(restoreGrace)
	defer grace.Stop()
	select {
	case <-ended:
		return err
	case <-op.tasks.Context().Done():
		return kverr.ErrClosed
	case <-grace.C:
		return op.state.Explained(ctx.Err())
	}
}

// restoreMembership makes the node what it was before a failed Replicate, in bounded time: locally
// at once, and in the view as soon as the coordinator agrees. decided is the view that may have
// made it a member. This node may not have seen that view yet.
func (op *operator) restoreMembership(former cluster.Group, wasMember bool, decided uint64) error {
	ctx, cancel := op.cfg.WithTimeout(op.tasks.Context(), op.cfg.ProposeTimeout)
	defer cancel()
	if err := op.detachSince(ctx, decided); err != nil {
		return err
	}
	if !wasMember {
		return nil
	}
	_, err := op.propose(ctx, func(v cluster.View) (cluster.Command, error) {
		g, ok := v.Groups[former.ID]
		if !ok || g.Primary.IsZero() {
			return nil, nil
		}
		return cluster.AddMember{On: g.On(), Member: op.state.Member()}, op.recordOrder(g.ID)
	})
	return err
}

// Detach makes the node stop following. Its data stays. The node is then Unassigned, whatever the
// coordinator says. If the error matches ErrUnconfirmed, the view does not show that yet, and the
// node keeps asking for it. After ErrNoQuorum alone, the node may still turn out to be a member.
func (op *operator) Detach(ctx context.Context) error {
	done, err := op.operation("detach")
	if err != nil {
		return err
	}
	defer done()
	if !op.state.Announced() {
		// The view may be older than the store, and lack a membership that the node would take up
		// afterwards. So the node detaches now, which needs no quorum, and again on a later view.
		if err := op.detachIfAllowed(ctx); err != nil {
			return err
		}
		if err := op.waitAnnounced(ctx); err != nil {
			return &kverr.OpError{Op: "detach", Err: err, Heals: errors.Is(err, kverr.ErrNoQuorum),
				Hint: "the node does not know yet whether it is a member; call Detach again"}
		}
	}
	return op.detachIfAllowed(ctx)
}

func (op *operator) detachIfAllowed(ctx context.Context) error {
	if op.leads() && !op.leadsNothing() {
		return &kverr.OpError{Op: "detach",
			Err:  fmt.Errorf("%w: this node leads its group", kverr.ErrInvalid),
			Hint: "hand over first, or release its slots when it is the only member"}
	}
	if err := op.keepsLastCopy(ctx); err != nil {
		return kverr.InOp("detach", "", err)
	}
	return kverr.InOp("detach", "", op.detach(ctx))
}

func (op *operator) leads() bool {
	return op.state.Load().Machine.Info().Role == replica.RolePrimary
}

// leadsNothing reports whether this node leads a group that has no other member and no slots.
func (op *operator) leadsNothing() bool {
	g, m, listed := routing.Membership(op.coord.View(), op.state.Member())
	return listed && g.Primary == m.MemberID && len(g.Members) == 1 && g.Slots.IsEmpty()
}

func (op *operator) detach(ctx context.Context) error { return op.detachSince(ctx, 0) }

// detachSince ends the node's membership, also if that began with a view that the node has not seen
// yet.
func (op *operator) detachSince(ctx context.Context, view uint64) error {
	v := op.coord.View()
	// The view may name this node as primary before its own state does, for instance by a command
	// that was decided long after it was proposed. If the node detached then, it would leave a
	// group that nobody leads and nobody may leave.
	if g, m, listed := routing.Membership(v, op.state.Member()); listed &&
		g.Primary == m.MemberID && (len(g.Members) > 1 || !g.Slots.IsEmpty()) {
		return &kverr.OpError{Op: "detach",
			Err:  fmt.Errorf("%w: this node leads its group", kverr.ErrInvalid),
			Hint: "hand over first, or release its slots when it is the only member"}
	}
	// The last copy of a group must not leave it.
	if g, m, listed := routing.Membership(v, op.state.Member()); listed {
		if _, err := v.Apply(cluster.Leave{On: g.On(), Member: m.MemberID}); err != nil {
			return err
		}
	}
	// The local part does not depend on ctx. The state machine bounds its time.
	ev := replica.Event{Kind: replica.Detach, View: max(v.Version, view)}
	if err := op.drv.do(op.tasks.Context(), ev, nil); err != nil {
		return err
	}
	if err := op.state.WaitView(ctx,
		func(v cluster.View) bool { return v.Version >= view }); err != nil {
		return kverr.Both(kverr.ErrUnconfirmed, err) // proposals asks for the end of the membership
	}
	leave := func(v cluster.View) (cluster.Command, error) {
		g, m, listed := routing.Membership(v, op.state.Member())
		if !listed {
			return nil, nil
		}
		return cluster.Leave{On: g.On(), Member: m.MemberID}, nil
	}
	_, err := op.proposeReleased(ctx, leave)
	op.drv.kick()
	if err != nil && !errors.Is(err, kverr.ErrUnconfirmed) && !errors.Is(err, cluster.ErrRefused) {
		// the node is detached, and proposals keeps asking
		err = kverr.Both(kverr.ErrUnconfirmed, err)
	}
	return err
}
