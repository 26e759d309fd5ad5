package txn

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/request"
)

var (
	// ErrEnded is the error of a Commit after the run was committed or rolled back.
	ErrEnded = fmt.Errorf("%w: the transaction was already committed or rolled back",
		kverr.ErrInvalid)

	errHadNoTime = fmt.Errorf("%w, and the transaction has needed it", kverr.ErrTimeUnknown)
)

// Open is a run that has no function: its caller ends it. It cannot be repeated, so it reads at the
// primaries. It takes no locks, so nobody waits for it.
type Open struct {
	*Tx
	stop  func() // ends the renewals, and the watch on the context
	ended atomic.Bool
}

// Begin begins a run. It asks nobody yet.
func (svc *Service) Begin(ctx context.Context) (*Open, error) {
	if svc.Tasks.Context().Err() != nil {
		return nil, kverr.ErrClosed
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	svc.calls.Add(1)
	tx := &Tx{svc: svc, ctx: ctx, id: request.RunID{Age: svc.newAge()}, mode: conflict.Optimistic}
	tx.memory = new(memory)
	life, release := svc.Tasks.UntilCancel(ctx)
	o, stopRenewing := &Open{Tx: tx}, every(conflict.Silence/4, tx.renew)
	unwatch := context.AfterFunc(life, func() {
		stopRenewing()
		release()
		// The caller may be using the run right now. So it is spoiled, and not ended: a write to a
		// run that has ended would panic.
		o.spoilIfOver()
		for _, t := range tx.known() {
			svc.abandon(t.slot, tx.id)
		}
	})
	o.stop = func() {
		unwatch()
		stopRenewing()
		release()
	}
	return o, nil
}

// spoilIfOver spoils the run if its context has ended, or its node is closed.
func (o *Open) spoilIfOver() {
	if err := o.ctx.Err(); err != nil {
		_ = o.Spoil(err)
	} else if o.svc.Tasks.Context().Err() != nil {
		_ = o.Spoil(kverr.ErrClosed)
	}
}

// Commit makes the writes happen, and ends the run.
func (o *Open) Commit() (cluster.Version, error) {
	if o.ended.Swap(true) {
		return cluster.Version{}, ErrEnded
	}
	o.stop()
	o.spoilIfOver()
	v, err := o.run(func(*Tx) error { return nil })
	if o.awaitsTime() {
		return v, errHadNoTime
	} else if isLoss(err) && errors.Is(err, kverr.ErrConflict) {
		o.svc.conflicts.Add(1)
	}
	return v, err
}

// Rollback ends the run. It reports false if that had ended before.
func (o *Open) Rollback() bool {
	if o.ended.Swap(true) {
		return false
	}
	o.stop()
	o.end()
	return true
}
