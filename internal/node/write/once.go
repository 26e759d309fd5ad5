package write

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage/record"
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
	case q.Shift != 0:
		q.Name = request.NewID(srv.cfg.Latest() + q.Shift + request.KeptDrawn.Milliseconds())
	default:
		srv.writeIDs.names.give(ops[0].Slot, q)
		q.Name = srv.writeIDs.names.take(ops[0].Slot, srv.cfg.Latest())
	}
	switch {
	case q.Hash != 0:
	case q.Source == request.GivenID:
		q.Hash = request.HashOps(ops)
	default:
		q.Hash = srv.writeIDs.last.Add(1)
	}
}

// repeatsByReceipt notes a try that has failed, and reports whether the write is sent again.
func (c *call) repeatsByReceipt(ctx context.Context, err error) (bool, error) {
	switch q := c.o.Request; {
	case errors.Is(err, kverr.ErrUnconfirmed):
		q.Unsure, q.Sent = true, q.LeavesReceipt()
	case q.Wanted != 0:
		q.Shift += q.Wanted - q.Name.Time()
	case !q.Unsure && (q.Source == request.DrawnID || errors.Is(err, kverr.ErrOverloaded)):
		return false, err
	}
	if c.began.IsZero() {
		c.began = time.Now()
	} else if time.Since(c.began) > request.KeptGiven {
		return false, kverr.Both(request.ErrTooOld, err)
	}
	return !c.endsWithPatience(ctx) || time.Since(c.began) < c.retry.Limit(), err
}

// endsWithPatience reports whether all repeats of a write share one Patience. Only a caller that has
// given Once or a deadline has asked to wait longer for the outcome.
func (c *call) endsWithPatience(ctx context.Context) bool {
	if c.scheme != byReceipt {
		return true
	}
	_, hasDeadline := ctx.Deadline()
	return c.o.Request.Source == request.DrawnID && !hasDeadline
}
