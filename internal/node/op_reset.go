package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// Reset drops the node's data and its assignment. It also ends the state Failed.
//
// The reset is decided before the first byte is dropped. Otherwise two members that are reset at
// the same time would each be allowed to, because the other one has a copy, and nothing would be
// left. Until the outcome is known, the node neither serves nor announces its store anew. If the
// error matches ErrUnconfirmed, the outcome is unknown: the node keeps asking, and drops its data
// if the reset is decided. If the reset is refused meanwhile, or the other members that had a copy
// are gone, the node keeps its data and serves again.
func (op *operator) Reset(ctx context.Context) error {
	done, err := op.operation("reset")
	if err != nil {
		return err
	}
	defer done()
	if err := op.keepsLastCopy(ctx); err != nil {
		return kverr.InOp("reset", "", err)
	}
	order := op.orderReset(nil)
	order.copied.Store(false)
	defer func() { order.copied.Store(op.hasCopy(op.coord.View())) }()
	order.asking.Store(true)
	err = op.tryReset(ctx)
	order.asking.Store(false)
	if err != nil {
		if !errors.Is(err, kverr.ErrUnconfirmed) {
			op.resetting.Store(nil) // refused: nothing has changed
			op.lease.Kick()
		}
		return kverr.InOp("reset", "", err)
	}
	op.drv.kick()
	select {
	case err := <-order.done:
		return kverr.InOp("reset", "", err)
	case <-op.drv.done:
		// maybe not carried out
		return kverr.InOp("reset", "", kverr.Both(kverr.ErrUnconfirmed, kverr.ErrClosed))
	case <-ctx.Done():
		return kverr.InOp("reset", "", kverr.Both(kverr.ErrUnconfirmed, ctx.Err()))
	}
}

// resetOrder is a reset that was asked for and is not carried out yet.
type resetOrder struct {
	to   cluster.StoreID // the store's ID after the reset
	done chan error      // gets the outcome; buffered, see tell
	with atomic.Pointer[replacement]
	// copied is set if the caller has stopped waiting, and another member was in sync then.
	copied atomic.Bool
	asking atomic.Bool // the caller has the reset decided; afterwards, proposals does
}

// tell reports the outcome to the caller, if it still waits.
func (o *resetOrder) tell(err error) {
	select {
	case o.done <- err:
	default:
	}
}

// withdrawReset ends a reset that is not to happen any more.
func (op *operator) withdrawReset(order *resetOrder, why error) {
	if order != nil && op.resetting.CompareAndSwap(order, nil) {
		order.tell(why)
		op.lease.Kick()
		op.drv.kick()
	}
}

// checkReset withdraws a reset of unknown outcome if the other members that had a copy of the data
// are gone since the caller has stopped waiting. The caller relied on them.
func (op *operator) checkReset(v cluster.View) {
	order := op.resetting.Load()
	if order != nil && op.pendingReset(v) != nil && order.copied.Load() && !op.hasCopy(v) {
		op.withdrawReset(order, fmt.Errorf("%w: no other member of the group is in sync any more",
			cluster.ErrRefused))
	}
}

// keepsLastCopy returns an error if this node may not give up its data, because it is in sync, and
// the other members in sync are in memory and gone. The view may count them for as long as nobody
// starts a failover. An operator who wants to end the group calls Forget for them first.
func (op *operator) keepsLastCopy(ctx context.Context) error {
	v := op.coord.View()
	g, me, listed := routing.Membership(v, op.state.Member())
	if !listed || !me.InSync || !op.hasCopy(v) || op.cfg.Transport == nil {
		return nil
	}
	caller := ctx
	ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.Lease()/2)
	defer cancel()
	answers := make(chan bool, len(g.Members))
	asked := 0
	for _, m := range g.Members {
		switch {
		case !m.InSync || m.MemberID == me.MemberID:
			continue
		case m.Kind == cluster.DiskStore: // its disk has a copy, whatever became of the process
			return nil
		}
		asked++
		op.tasks.Go(func(context.Context) {
			answers <- op.cfg.Greeter().IsStill(ctx, v.Nodes[m.Node])
		})
	}
	for range asked {
		select {
		case there := <-answers:
			if there {
				return nil
			}
		case <-op.tasks.Context().Done():
			return kverr.ErrClosed
		}
	}
	if err := caller.Err(); err != nil {
		return err
	}
	return fmt.Errorf("%w: no other member of group %s in sync is alive; promote this node, "+
		"or forget the others first",
		cluster.ErrRefused, g.ID)
}

// hasCopy reports whether another member of this node's group is in sync.
func (op *operator) hasCopy(v cluster.View) bool {
	g, _, listed := routing.Membership(v, op.state.Member())
	return listed && slices.ContainsFunc(g.InSync(), func(m cluster.MemberID) bool {
		return m != op.state.Member()
	})
}

// tryReset ends this node's service as a primary and gets the reset decided.
func (op *operator) tryReset(ctx context.Context) error {
	err := op.state.WaitView(ctx,
		func(v cluster.View) bool { _, known := v.Nodes[op.cfg.ID]; return known })
	if err != nil {
		return kverr.Both(kverr.ErrUnconfirmed, err)
	}
	// If the present view already refuses the reset, find that out before service is interrupted.
	v := op.coord.View()
	if c := op.pendingReset(v); c != nil {
		if _, err := v.Apply(c); err != nil {
			return err
		}
	}
	if err := op.stepDown(ctx, errResetting); err != nil {
		return err
	}
	_, err = op.proposeReleased(ctx, func(v cluster.View) (cluster.Command, error) {
		return op.pendingReset(v), op.keepsLastCopy(ctx)
	})
	return err
}

// stepDown ends this node's service as a primary and releases its lease. Then its slots may become
// free, or another node may serve them. The node gets no new lease while a reset is pending or a
// transition is open.
func (op *operator) stepDown(ctx context.Context, why error) error {
	m := op.state.Load().Machine
	switch m.State {
	case replica.Primary, replica.Draining:
	case replica.Fenced:
		// A grant may be on its way here. It does not count after this release. If the driver was
		// told of a grant before, the LeaseLost below undoes that.
		op.lease.Release(m)
	default:
		return nil
	}
	err := op.drv.do(ctx, replica.Event{Kind: replica.LeaseLost, Group: m.Group, Epoch: m.Epoch},
		why)
	if err != nil && !errors.Is(err, replica.ErrStaleEvent) {
		return err
	}
	op.lease.Release(m)
	return nil
}

// pendingReset returns the command that has to be decided before the data is dropped, or nil.
func (op *operator) pendingReset(v cluster.View) cluster.Command {
	order, me := op.resetting.Load(), op.state.Member()
	// If the store has the new ID already, the reset is being carried out.
	if order == nil || v.Nodes[op.cfg.ID].MemberID() != me || me.Store == order.to {
		return nil
	}
	return cluster.Reset{Node: me, Store: order.to}
}

// resetDecided reports whether the view already has this node with the store ID of after the reset.
func (op *operator) resetDecided(v cluster.View) bool {
	order := op.resetting.Load()
	return order != nil && v.Nodes[op.cfg.ID].Store == order.to
}

// dropData empties the store, or puts the ordered replacement in the place of its data. The node
// continues under a new store ID, which is set before the first byte is dropped.
func (op *operator) dropData() (err error) {
	id, order := cluster.NewStoreID(), op.resetting.Load()
	var outcome error
	if order != nil {
		id = order.to
		defer func() {
			op.resetting.Store(nil)
			order.tell(errors.Join(err, outcome))
		}()
	}
	if err := op.rename(id); err != nil {
		return kverr.Both(kverr.ErrStorage, err)
	}
	if with := order.carryOut(); with != nil {
		outcome = with.put() // if it fails, nothing was dropped
	} else if err := op.engine.Reset(); err != nil {
		return kverr.Both(kverr.ErrStorage, err)
	}
	op.ring.Restart(op.engine.Base().LSN)
	return nil
}

// rename gives the node's data another store ID.
func (op *operator) rename(id cluster.StoreID) error {
	if d, ok := op.engine.(storage.Durable); ok {
		if err := d.SetStoreID(id); err != nil {
			return err
		}
	}
	op.state.Identity.Store(&cluster.MemberID{Node: op.cfg.ID, Store: id})
	return nil
}
