package serve

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/wait"
)

// This file is the caller's side of a write that happens once: it repeats the write until a primary
// tells the outcome. receipt.go is the primary's side.

// prepareTry names the receipt of the next try. A first try on this node needs none: if its outcome
// is unknown, its version tells the next primary what to look for.
func (srv *Server) prepareTry(q *request.Request, ops []request.Op, forwarded bool) {
	q.Wanted = 0
	switch {
	case q.Source == request.GivenID:
		id := record.ReceiptID(q.ID)
		q.Name = id.At(id.Time() + request.KeptGiven.Milliseconds())
	case q.Sent:
	case !forwarded && !q.Unsure:
		q.Name = record.ReceiptID{}
		return
	case q.Shift != 0 || !feature.ReceiptReuse.OpenAt(srv.state.Routes.Load().Level):
		q.Name = request.NewID(srv.cfg.Wall() + q.Shift + request.KeptDrawn.Milliseconds())
	default:
		srv.writeIDs.names.give(ops[0].Slot, q)
		q.Name = srv.writeIDs.names.take(ops[0].Slot, srv.cfg.Wall())
	}
	switch {
	case q.Hash != 0:
	case q.Source == request.GivenID:
		q.Hash = request.HashOps(ops)
	default:
		q.Hash = srv.writeIDs.last.Add(1)
	}
}

// writeExactlyOnce repeats a write with an ID until its outcome is known. Tries may have different
// versions, so it returns none with an error.
func (srv *Server) writeExactlyOnce(
	ctx context.Context, ops []request.Op, o request.WriteOptions,
) (cluster.Version, error) {
	q := o.Request
	defer srv.writeIDs.names.give(ops[0].Slot, q)
	var began time.Time
	for pause := time.Duration(0); ; {
		v, err := srv.deliver(ctx, ops, o)
		switch {
		case err == nil:
			if !v.IsZero() && v == q.Tried {
				q.Sum = q.TriedSum
			}
			return v, nil
		case request.IsRefusal(err):
			return cluster.Version{}, err
		case errors.Is(err, kverr.ErrUnconfirmed):
			q.Unsure, q.Sent = true, q.LeavesReceipt()
		case q.Wanted != 0:
			q.Shift += q.Wanted - q.Name.Time()
		case q.Source == request.DrawnID && !q.Unsure:
			return cluster.Version{}, err
		}
		if began.IsZero() {
			began = time.Now()
		} else if time.Since(began) > request.KeptGiven {
			err = kverr.Both(request.ErrTooOld, err)
		}
		if srv.isLasting(err) {
			return cluster.Version{}, q.Failed(err)
		}
		if why := srv.tasks.Sleep(ctx, pause); why != nil {
			return cluster.Version{}, q.Failed(also(err, why))
		}
		pause = nextRepeatPause(pause)
	}
}

// maxRepeatPause is the longest pause between two tries. Most of the wait for a new primary is
// within a try.
const maxRepeatPause = 250 * time.Millisecond

func nextRepeatPause(last time.Duration) time.Duration {
	return wait.Double(last, time.Millisecond, maxRepeatPause)
}

// isLasting reports whether it is of no use to repeat a write after an error.
func (srv *Server) isLasting(err error) bool {
	var moved *kverr.MovedError
	return errors.Is(err, kverr.ErrVersionGone) || errors.Is(err, kverr.ErrFull) ||
		errors.Is(err, kverr.ErrTooLarge) || errors.Is(err, kverr.ErrCrossGroup) ||
		errors.Is(err, kverr.ErrStorage) && srv.cfg.Standalone ||
		errors.As(err, &moved) && moved.NodeID != ""
}
