package write

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/trace"
)

// writeHere carries out operations on this node as primary.
func (srv *Server) writeHere(
	ctx context.Context, r *insync.Term, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	if err := ctx.Err(); err != nil {
		return cluster.Version{}, err
	}
	if err := srv.enoughMembers(ctx, r); err != nil {
		return cluster.Version{}, err
	}
	if slices.ContainsFunc(ops, func(op request.Op) bool { return op.TTL != 0 }) {
		if err := srv.state.NeedTimeToStamp(ctx, o.Hops > 0); err != nil {
			return cluster.Version{}, err
		}
	}
	if o.Try.Repeated() && r.MayMissATail() {
		return cluster.Version{}, errUnheard
	}
	sc := scratchPool.Get().(*scratch)
	sc.request = o.Request
	sc.try = o.Try
	sc.writer.Run = o.Run
	lsn, seen, err := srv.appendAdopted(ctx, r, ops, o, sc)
	sc.reset()
	sc.request = nil
	sc.try = nil
	sc.writer = conflict.Writer{}
	sc.wait = nil
	sc.now = 0
	scratchPool.Put(sc)
	if lsn > 0 && o.Run != nil && o.Run.Logged != nil {
		o.Run.Logged()
	}
	switch {
	case lsn > 0:
		return srv.answerAppended(ctx, r, lsn, o, err)
	case err == nil:
		return srv.answerUnchanged(ctx, r, seen, o)
	case errors.Is(err, kverr.ErrFull):
		return cluster.Version{}, nameReceipts(err, srv.engine.Stats().Receipts)
	case errors.Is(err, replog.ErrMisplaced):
		return r.Version(srv.ring.Last()), err
	case request.IsRefusal(err):
		return cluster.Version{}, srv.answerRefused(ctx, r, seen, err)
	}
	return cluster.Version{}, err
}

// enoughMembers returns nil if as many members are in sync as MinInSync requires. Others may know
// of a new member before this node does: its Join may have returned already. So while the outcome
// of its entry is unknown here, enoughMembers waits, but no longer than a lease.
func (srv *Server) enoughMembers(ctx context.Context, r *insync.Term) error {
	if srv.cfg.Enough(r.Copies(srv.cfg.Hosted)) {
		return nil
	}
	defer trace.Begin(ctx, trace.Replica).End()
	need := srv.cfg.Need()
	wctx, cancel := srv.cfg.WithTimeout(ctx, srv.cfg.Lease())
	defer cancel()
	over := func(s *state.Snapshot) bool { return s.Term != r }
	err := srv.state.Wait(wctx, func(s *state.Snapshot) bool {
		return over(s) || r.Copies(srv.cfg.Hosted) >= need || !r.Entering()
	})
	switch has := r.Copies(srv.cfg.Hosted); {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, kverr.ErrClosed):
		return err
	case over(srv.state.Load()):
		// The request goes to the next primary.
		return ErrHeld
	case has < need:
		return fmt.Errorf("%w: %d of %d; attach replicas, or lower MinInSync",
			kverr.ErrNotEnoughReplicas, has, need)
	}
	return nil
}

func opsSize(ops []request.Op) int {
	size := 0
	for i := range ops {
		size += len(ops[i].Key) + len(ops[i].Value) + record.HeaderSize
	}
	return size
}
