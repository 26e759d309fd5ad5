package node

import (
	"context"
	"fmt"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/replica"
)

// FailoverResult reports how a failover ended.
type FailoverResult struct {
	Primary cluster.NodeID
	Epoch   cluster.Epoch
	LSN     cluster.LSN // end of the new primary's data when it took over
	Lost    bool        // forced: acknowledged records may be missing
}

// Failover starts a failover of this replica's group. Without force, the controller promotes the
// best member of the in-sync set, and prefers this node among equals. With force, this node takes
// over with the data that it has. assertDead skips the wait for the old lease: the operator
// guarantees that the old primary is dead. It has no effect if the old primary answers.
func (op *operator) Failover(ctx context.Context, force, assertDead bool) (FailoverResult, error) {
	done, err := op.operation("failover")
	if err != nil {
		return FailoverResult{}, err
	}
	defer done()
	if s := op.state.Load(); s.Machine.State == replica.Failed { // it would only stop the primary
		return FailoverResult{}, &kverr.OpError{Op: "failover",
			Err:  kverr.Both(kverr.ErrStorage, s.Cause),
			Hint: "run it on another member"}
	}
	g, m, listed := routing.Membership(op.coord.View(), op.state.Member())
	if !listed {
		return FailoverResult{}, &kverr.OpError{Op: "failover",
			Err:  fmt.Errorf("%w: this node belongs to no group", kverr.ErrInvalid),
			Hint: "run it on a replica"}
	}
	if g.Primary == m.MemberID && g.Transition.Kind == cluster.NoTransition {
		return FailoverResult{}, &kverr.OpError{Op: "failover",
			Err:  fmt.Errorf("%w: this node is the primary", kverr.ErrInvalid),
			Hint: "run it on the replica that is to take over"}
	}
	if !g.Birth.IsZero() { // the store may be about to take the group's name
		_ = op.soon(ctx, func() error {
			if op.state.Load().Machine.Group != g.ID {
				return kverr.ErrBusy
			}
			return nil
		})
	}
	if what := op.foreign(g); force && what != "" {
		// It would have to drop that data, and it has no data of its group to lead with.
		return FailoverResult{}, &kverr.OpError{Op: "failover",
			Err: fmt.Errorf("%w: this node has nothing of its group yet, and holds %s",
				kverr.ErrInvalid, what),
			Hint: "force another member; Reset this one first only if what it holds may go; " +
				"EarlierData reads it"}
	}
	if why := op.stray(op.coord.View()); why != nil {
		return FailoverResult{}, &kverr.OpError{Op: "failover", Err: why}
	}
	if why := g.Dispute(); why != nil && !force {
		return FailoverResult{}, &kverr.OpError{Op: "failover",
			Err: kverr.Both(kverr.ErrInvalid, why)}
	}
	if !m.InSync && !force {
		return FailoverResult{}, &kverr.OpError{Op: "failover",
			Err: fmt.Errorf("%w: this node is not in sync", kverr.ErrInvalid),
			Hint: "wait until it is, or use Force and accept that " +
				"acknowledged writes may be missing"}
	}
	old := g.Epoch
	assertDead = assertDead && force && !op.primaryAnswers(ctx, g)
	v, err := op.propose(ctx, func(v cluster.View) (cluster.Command, error) {
		g, ok := v.Groups[g.ID]
		if !ok || g.Epoch != old || g.Transition.Kind == cluster.Failover {
			return nil, nil
		}
		return cluster.Begin{On: g.On(), Kind: cluster.Failover, ID: cluster.NewTransitionID(),
			To: op.cfg.ID}, nil
	})
	if err != nil {
		return FailoverResult{}, kverr.InOp("failover", "", err)
	}
	op.drv.kick()
	if now := v.Groups[g.ID]; force && now.Epoch == old {
		// The view that this call began with may have been out of date.
		member, _ := now.Member(m.Node)
		m.InSync = m.InSync && member.InSync && !now.Transition.Disputed()
		if err := op.force(ctx, now, m, assertDead); err != nil {
			return FailoverResult{}, kverr.InOp("failover", "", err)
		}
	}
	if err := op.state.WaitView(ctx, func(v cluster.View) bool {
		now, ok := v.Groups[g.ID]
		return !ok || now.Epoch > old
	}); err != nil {
		return FailoverResult{}, kverr.InOp("failover", "", kverr.Both(kverr.ErrUnconfirmed, err))
	}
	now := op.coord.View().Groups[g.ID]
	res := FailoverResult{Primary: now.Primary.Node, Epoch: now.Epoch, LSN: now.First - 1,
		Lost: force && !m.InSync}
	if now.Primary.Node != op.cfg.ID {
		return res, &kverr.OpError{Op: "failover", Peer: now.Primary.Node,
			Err: fmt.Errorf("%w: another member had the better store and took over",
				kverr.ErrConflict)}
	}
	return res, op.state.Wait(ctx, func(s *state.Snapshot) bool {
		return s.Machine.Epoch > now.Epoch ||
			s.Machine.Epoch == now.Epoch && s.Machine.State == replica.Primary
	})
}

// primaryAnswers reports whether another node leads the group and is alive. It takes a quarter of a
// lease at most, because its caller is in a hurry.
func (op *operator) primaryAnswers(ctx context.Context, g cluster.Group) bool {
	info, known := op.coord.View().Nodes[g.Primary.Node]
	if !known || info.ID == op.cfg.ID || op.cfg.Transport == nil {
		return false
	}
	ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.Lease()/4)
	defer cancel()
	return op.cfg.Greeter().IsStill(ctx, info)
}

// force promotes this node with the data that it has, once the old lease is over. It does nothing
// if the group gets another primary first.
func (op *operator) force(
	ctx context.Context, g cluster.Group, m cluster.Member, assertDead bool,
) error {
	// Wait until this node has obeyed the transition. Its seal cannot show that: a joining node
	// gives none, because it has no data of the group. It begins with what it holds.
	if err := op.state.Wait(ctx, func(s *state.Snapshot) bool {
		return s.Machine.Epoch > g.Epoch || s.Machine.State == replica.Unassigned
	}); err != nil {
		return err
	}
	if w, ok := op.coord.(cluster.LeaseWaiter); ok && !assertDead {
		if err := op.waitLeaseOver(ctx, w, g); err != nil {
			return err
		}
	}
	seal := op.sealAt(g.Transition.ID)
	_, err := op.propose(ctx, func(v cluster.View) (cluster.Command, error) {
		now, ok := v.Groups[g.ID]
		if !ok || now.Epoch != g.Epoch {
			return nil, nil
		}
		return cluster.Promote{On: now.On(), ID: now.Transition.ID, Primary: m.MemberID,
			Reign: cluster.NewReignID(), First: max(seal.Next, now.First+1),
			InSync: []cluster.MemberID{m.MemberID}, Force: true}, nil
	})
	return err
}

// waitLeaseOver waits until the lease of the group's primary is over, or until another epoch has
// begun. The primary of that epoch renews its own lease for ever, and force does not have to wait
// for that.
func (op *operator) waitLeaseOver(
	ctx context.Context, w cluster.LeaseWaiter, g cluster.Group,
) error {
	wait, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		_ = op.state.WaitView(wait, func(v cluster.View) bool {
			return v.Groups[g.ID].Epoch != g.Epoch
		})
	})
	err := w.WaitLeaseOver(wait, g.ID)
	cancel()
	watching.Wait()
	if op.coord.View().Groups[g.ID].Epoch != g.Epoch {
		return nil
	}
	return err
}
