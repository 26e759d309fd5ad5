package read

import (
	"context"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
)

// A store on disk shows a write only after its flush, but a run may have read it early. If its
// function reads a pointer through the transaction and the target through the node, it must find
// the target. So a read waits for the flush of those changes to its keys that the log has exposed.
// It waits for no other flush, and for none while nobody can have seen the change.
//
// If the disk takes too long, the read lags: it shows what is committed, as it would without early
// reads. The node on which it was called counts that, and repeats its runs that have read early.
// The primary could not break these itself. It knows nothing yet of a run that reads a copy, and
// its successor would know nothing of the read.

// Lags counts the reads of this node that have lagged, here or at another primary.
func (srv *Server) Lags() uint64 { return srv.lags.Load() }

// exposedAmong returns the LSN that has to be flushed before some keys are read, or 0.
func (srv *Server) exposedAmong(r *insync.Term, keys ...storage.Key) (lsn cluster.LSN) {
	exposed := srv.ring.Exposed()
	if srv.disk == nil || r.HasCommitted(exposed) {
		return 0
	}
	for _, k := range keys {
		if e, pending := srv.disk.Pending(k); pending {
			lsn = max(lsn, e.LSN)
		}
	}
	return min(lsn, exposed) // an older change of the same key may be exposed
}

// keepUp waits until this node's store shows an LSN, unless the read accepts an old answer. It
// waits only as long as runs would still read early. After that, the read lags.
func (srv *Server) keepUp(
	ctx context.Context, r *insync.Term, lsn cluster.LSN, o request.ReadOptions,
) error {
	if lsn == 0 || o.Stale > 0 {
		return nil
	}
	seat, _ := admit.Sit(ctx)
	defer seat.Leave()
	brief, cancel := context.WithTimeout(ctx, MaxEarlyAge-r.Admission().Age())
	defer cancel()
	err := r.WaitHere(brief, lsn)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		srv.lags.Add(1)
		return nil
	}
	return errorOfWait(err)
}

// reportingLags returns a handler that ends its answer with one more byte if the read has lagged.
// It may also say so of a read beside one that has, which costs at most a further run.
func (srv *Server) reportingLags(h forward.Handler) forward.Handler {
	answer := h.Answer
	h.Answer = func(ctx context.Context, k forward.Kind, d *codec.Decoder, e *codec.Encoder) error {
		before := srv.Lags()
		err := answer(ctx, k, d, e)
		if srv.Lags() != before {
			e.Bool(true)
		}
		return err
	}
	return h
}

// noteLag decodes that byte, if the rest of an answer has it.
func (srv *Server) noteLag(d *codec.Decoder) {
	if len(d.B) > 0 && d.Bool() {
		srv.lags.Add(1)
	}
}

// pageKeptUp reads a page as primary. Only the page tells which keys it covers. So it is read
// first, and once more if it has missed an exposed change. Otherwise the readers of a queue's head
// would wait for each flush of its tail.
func (srv *Server) pageKeptUp(
	ctx context.Context, s *state.Ownership, q *pageQuery,
) (pageResult, error) {
	exposed := srv.ring.Exposed()
	if srv.disk == nil || q.read.Stale > 0 || s.Term.HasCommitted(exposed) {
		return srv.primaryPage(ctx, s, q)
	}
	_, flushed := srv.ring.Bounds()
	keys := q.keys()
	inRange := func(_ cluster.Slot, key []byte) bool { return keys.Has(key) }
	last := srv.ring.LastChange(flushed, exposed, inRange)
	if last > 0 && !q.count { // a count covers its whole range, and costs too much to repeat
		p, err := srv.primaryPage(ctx, s, q)
		if err != nil || srv.ring.LastChange(flushed, last, q.coverage(&p)) == 0 {
			return p, err
		}
	}
	if err := srv.keepUp(ctx, s.Term, last, q.read); err != nil {
		return pageResult{}, err
	}
	return srv.primaryPage(ctx, s, q)
}
