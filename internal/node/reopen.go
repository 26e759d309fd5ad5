package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// A reopened node keeps its incarnation, so the cluster does not see a restart. The node itself
// keeps the rules that a new incarnation would enforce:
//
//   - The store gets a new ID if it may have lost something. The engine sees to that.
//   - A primary has a failover begun before it leaves Failed. A failover cannot be cancelled, so
//     the node never serves in its old epoch again.
//   - The log begins anew, and seals say Restarted until the node has led or caught up again.
//
// A seal from before the fault stays true. Everything was committed when it was given, and no
// attempt dials while a failover is open.

// Reopens reports whether Reopen may end a failure with that cause. It cannot repair damage, nor
// decide about data that is in the wrong place.
func Reopens(cause error) bool {
	return !errors.Is(cause, kverr.ErrInvalid) && !errors.Is(cause, storage.ErrForeign) &&
		!errors.Is(cause, storage.ErrDamaged) && !errors.Is(cause, storage.ErrKey)
}

// Reopen opens the store of a failed node again, and lets the node go on as after a restart. After
// an error the node is still Failed. If ctx ends first, the reopening may still succeed.
//
// The driver does not wait for it: opening a large store takes long, and requests must be forwarded
// by a current view meanwhile.
func (op *operator) Reopen(ctx context.Context) error {
	done, err := op.operation("reopen")
	if err != nil {
		return err
	}
	outcome := make(chan error, 1)
	op.tasks.Go(func(ctx context.Context) {
		err := op.reopen(ctx)
		done()
		outcome <- err
	})
	select {
	case err := <-outcome:
		return kverr.InOp("reopen", "", err)
	case <-op.tasks.Context().Done():
		return kverr.ErrClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (op *operator) reopen(ctx context.Context) error {
	// Only a reset leaves Failed otherwise, and none can be ordered during this operation.
	if op.resetting.Load() != nil {
		return fmt.Errorf("%w: %w", kverr.ErrBusy, errResetting)
	}
	if s := op.state.Load().Machine.State; s != replica.Failed || op.cfg.Reopen == nil {
		return fmt.Errorf("%w: only the failed store of a host is reopened; this node is %v",
			kverr.ErrInvalid, s)
	}
	if err := op.cfg.Reopen(ctx); err != nil {
		err = kverr.Both(kverr.ErrStorage, err)
		if !Reopens(err) && !errors.Is(err, storage.ErrDisk) {
			op.drv.enqueue(
				queued{ev: replica.Event{Kind: replica.StorageFault}, cause: err, final: true})
		}
		return err
	}
	op.disk.BeforeCommit(op.committing)
	op.disk.OnCommit(op.committed)
	op.openings.Store(new(op.disk.Openings()))
	if err := op.finishRestore(); err != nil {
		return err
	}
	if err := op.endEpoch(ctx); err != nil {
		return err
	}
	return op.drv.do(ctx, replica.Event{Kind: replica.Reopened}, nil)
}

// endEpoch begins a failover if the view still names this node as primary, and waits until the view
// shows that. The coordinator begins none while no other member could take over.
func (op *operator) endEpoch(ctx context.Context) error {
	ctx, cancel := op.cfg.WithTimeout(ctx, op.cfg.ProposeTimeout)
	defer cancel()
	decided, err := op.propose(ctx, func(v cluster.View) (cluster.Command, error) {
		g, m, listed := routing.Membership(v, op.state.Member())
		if !listed || g.Primary != m.MemberID || g.Transition.Kind == cluster.Failover {
			return nil, nil
		}
		return cluster.Begin{
			On: g.On(), Kind: cluster.Failover, ID: cluster.NewTransitionID(), To: op.cfg.ID,
		}, nil
	})
	if err != nil {
		return err
	}
	return op.state.WaitView(ctx, func(v cluster.View) bool { return v.Version >= decided.Version })
}

// startAnew makes the node what it would be if it had just been opened with its store.
func (d *driver) startAnew() {
	n := d.n
	n.state.Identity.Store(&cluster.MemberID{Node: n.cfg.ID, Store: n.disk.StoreID()})
	n.ring.Restart(n.engine.Base().LSN)
	n.led.Store(nil)
	d.syncs.Store(n.receiver.Counts.Done.Load())
	if err := n.disk.Fault(); err != nil { // a node that was Failed has ignored it
		n.fault(kverr.Both(kverr.ErrStorage, err))
	}
}
