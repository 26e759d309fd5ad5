package write

import (
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage/record"
)

// nameReceipts adds to the error of a full store how many receipts it holds. No scan shows them,
// and no deletion frees their space.
func nameReceipts(full error, receipts int64) error {
	if receipts == 0 {
		return full
	}
	return fmt.Errorf("%w; the store also holds %d receipts of writes that happen once, "+
		"each for up to %.0f minutes", full, receipts, request.KeptGiven.Minutes())
}

// recallLocked looks for an earlier try of a write. If it finds one, it returns its LSN and its
// outcome. If it returns neither an LSN nor an error, the write is to be carried out now.
func (srv *Server) recallLocked(
	r *insync.Term, ops []request.Op, q *request.Request,
) (cluster.LSN, error) {
	slot := ops[0].Slot
	// The receipt comes first. If it has just been dropped, the cutoff then shows that.
	e, ok := srv.engine.Current(slot, record.ReceiptKey(slot, q.Name))
	if ok && !e.Tombstone && !q.Replaces(e.Value) {
		refusal := q.Outcome(e.Value, ops)
		if c, ok := errors.AsType[*kverr.ConflictError](refusal); ok && !c.Current.IsZero() {
			// A restore keeps only the LSN.
			c.Current = insync.VersionAt(srv.engine, r, c.Current.LSN())
		}
		return e.LSN, refusal
	}
	if v := q.Tried; !v.IsZero() {
		switch h := srv.engine.Base().History; {
		case !canJudge(h, v):
			return 0, request.ErrTooOld
		case r.Epoch < v.Epoch(): // this node does not know yet that it was replaced
			return 0, kverr.ErrFenced
		case h.Contains(v):
			return v.LSN(), nil
		}
	}
	now := srv.cfg.Latest()
	if q.Source == request.GivenID { // in a dispute, it may be drawn by either clock
		now = srv.cfg.Time.Nearest(q.Name.Time() - request.KeptGiven.Milliseconds())
	}
	return 0, q.CheckAge(now, srv.CutoffLocked(slot))
}

// canJudge reports whether a history tells if a try has happened. That holds for tries in its own
// group, and in an ancestor up to the split: the group has inherited all records of its slots.
func canJudge(h cluster.History, try cluster.Version) bool {
	if len(h.Reigns) == 0 || h.Reigns[0].Epoch > try.Epoch() {
		return false
	}
	return try.Group() == h.Group || slices.ContainsFunc(h.Reigns, func(r cluster.Reign) bool {
		return r.Group == try.Group() && r.Epoch >= try.Epoch()
	})
}
