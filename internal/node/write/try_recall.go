package write

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/routing"
)

// This file is the primary's side of a write that outlasts a failover. It carries out a repeated
// write only if no earlier try has happened, and none can happen any more:
//
//   - Each try is confined to one term. What an earlier term appends from now on is not part of
//     this history. A late try in this very term is refused (insync.Term.Late).
//   - Each try is confined to the log above a position. If this node's log reaches back to there
//     and lacks the ID, the history lacks it too. So it does if none of the write's keys has
//     changed since then.
//
// If the primary cannot tell, the write stays unconfirmed.

var (
	errCannotTell = fmt.Errorf("%w: the primary's log does not show whether the write has "+
		"happened (%w)", kverr.ErrUnconfirmed, kverr.ErrVersionGone)
	errUnheard = fmt.Errorf("%w: %w: the primary has yet to hear from a member in sync",
		kverr.ErrNoOwner, kverr.ErrNoPrimary)
)

// fitsLocked reports whether a term may carry out a try, which may be nil. That the new entry lies
// above the try's position is checked when it gets its LSN.
func fitsLocked(t *request.Try, r *insync.Term) bool {
	if !t.HasID() {
		return true
	}
	return routing.SameTerm(t.After, r.Version(0)) && uint64(t.After.LSN()) >= r.Gained.Load() &&
		!r.Late.Has(t.ID.Sender, t.Number)
}

// recallTryLocked looks for an earlier try, and returns its LSN. If it returns neither an LSN nor
// an error, the write is to be carried out now. All tries of a write take the same locks.
func recallTryLocked(
	t *request.Try, srv *Server, r *insync.Term, ops []request.Op,
) (cluster.LSN, error) {
	h, earlier := srv.engine.Base().History, t.Lost
	if !t.Own.IsZero() {
		if canJudge(h, t.Own) && h.Contains(t.Own) {
			return t.Own.LSN(), nil
		}
		earlier = append(slices.Clip(earlier), t.Own)
	}
	for _, v := range earlier {
		switch {
		case !canJudge(h, v):
			return 0, errCannotTell
		case r.Epoch < v.Epoch(): // this node does not know yet that it was replaced
			return 0, kverr.ErrFenced
		}
	}
	if len(t.Lost) == 0 {
		return 0, nil
	}
	from := t.Lost[0].LSN()
	for _, v := range t.Lost {
		from = min(from, v.LSN())
		if routing.SameTerm(v, t.After) {
			r.Late.Refuse(t.ID.Sender, t.LastLost)
		}
	}
	lsn, complete := srv.ring.Find(t.ID, from)
	if lsn == 0 && !complete && mayHaveChangedLocked(srv, ops, from) {
		return 0, errCannotTell
	}
	return lsn, nil
}

// mayHaveChangedLocked reports whether a key of ops may have got a record above an LSN.
func mayHaveChangedLocked(srv *Server, ops []request.Op, above cluster.LSN) bool {
	var absent []cluster.Shard
	for i := range ops {
		if e, ok := srv.engine.Current(ops[i].Slot, ops[i].Key); !ok {
			absent = append(absent, ops[i].Slot.Shard())
		} else if e.LSN > above || e.Damaged {
			return true
		}
	}
	// The horizons come last. If a tombstone has just been dropped, they then show that.
	horizons := srv.engine.Horizons()
	return slices.ContainsFunc(absent, func(s cluster.Shard) bool { return horizons[s] > above })
}
