package read

import (
	"context"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage/record"
)

// The store of a primary shows a write before the replicas have it, and a failover may still drop
// it then. So a read finds the highest LSN that its answer depends on, and waits for the commit
// point to reach that, and no other.
//
// For a key, it is the LSN of its entry or tombstone. A key without either has no deletion to wait
// for: no tombstone is dropped above the commit point. A page or a count has no tombstones, so its
// reader looks through the part of the log that is not committed.

// answers decides whether a primary may return what it has read. seen is the highest LSN that the
// answer depends on. Stale and Linearizable reads check the lease by the exact clock, others by the
// cheaper one.
func (srv *Server) answers(
	ctx context.Context, s *state.Ownership, seen cluster.LSN, o request.ReadOptions,
) error {
	if o.NeedsCommit() && !s.Term.HasCommitted(seen) {
		if err := awaitCommit(ctx, s.Term, seen); err != nil {
			return err
		}
	}
	if o.Linearizable {
		if err := srv.lease.Confirm(ctx, s.Term, seen); err != nil {
			return err
		}
	}
	return srv.entitled(s, o)
}

// entitled is the part of answers that does not wait.
func (srv *Server) entitled(s *state.Ownership, o request.ReadOptions) error {
	switch {
	case o.Foreign: // it does not matter who serves the slot
		return nil
	case srv.state.Serving.Load() != s:
		return kverr.ErrLookAgain
	case o.Stale > 0 && !srv.lease.HeldBy(s.Term) || !srv.lease.Holds():
		return kverr.ErrLapsed
	}
	return nil
}

// awaitCommit waits for the commit point. A forwarded read frees its worker meanwhile, or the
// readers of one key could keep out those of all others.
func awaitCommit(ctx context.Context, r *insync.Term, lsn cluster.LSN) error {
	seat, _ := admit.Sit(ctx)
	defer seat.Leave()
	return errorOfWait(r.Wait(ctx, lsn))
}

// errorOfWait turns the error of a wait in a term into that of a read.
func errorOfWait(err error) error {
	if errors.Is(err, kverr.ErrFenced) {
		return kverr.ErrFenced
	}
	return unconfirmedRead(err)
}

// unconfirmedRead removes ErrUnconfirmed from the error of a wait: a read has no outcome.
func unconfirmedRead(err error) error { return kverr.Without(err, kverr.ErrUnconfirmed) }

// shownEnd returns the highest LSN that a read of the store can have seen so far.
func (srv *Server) shownEnd() cluster.LSN {
	_, end := srv.ring.Bounds()
	return max(end, srv.engine.Base().LSN) // on disk, readers see a record before the log shows it
}

// lastChange returns the highest LSN that a page depends on, which has just been read. covers
// reports whether the page would show a key. The result may be 0 if all is committed. What earlier
// terms have written need not be found: every wait covers the log that a term has inherited.
func (srv *Server) lastChange(
	r *insync.Term, covers func(slot cluster.Slot, key []byte) bool,
) cluster.LSN {
	if r.Solo.Load() {
		return 0
	}
	committed, end := max(r.Committed(), r.Inherited), srv.shownEnd()
	if end <= committed {
		return 0
	}
	return srv.ring.LastChange(committed, end, func(slot cluster.Slot, key []byte) bool {
		return covers(slot, key) && !record.Hidden(slot, key)
	})
}
