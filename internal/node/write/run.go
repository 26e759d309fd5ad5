package write

import (
	"cmp"
	"context"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage/record"
)

// This file is where writes meet the conflict table. Within one group, the commit of a run is a
// write with a drawn ID, and with WriteOptions.Run. Across groups, package txn uses the exported
// methods below.

var (
	errWaits = errors.New("the write has to wait in the conflict table")
	// ErrHeld means that this node cannot append to a slot at the moment.
	ErrHeld = insync.ErrHeld
)

// routedBy returns the operations whose slots decide where a write goes. A commit goes to its home
// slot, that of its first operation. Its receipt is there, also after a split has taken the others.
func routedBy(ops []request.Op, run *request.Run) []request.Op {
	if run != nil {
		return ops[:1]
	}
	return ops
}

// appendInTurn calls appendAdmitted, and waits if the conflict table says so. It holds no lock and
// no admission meanwhile: the commit that it waits for may need the same shard, or space.
func (srv *Server) appendInTurn(
	ctx context.Context, r *insync.Term, ops []request.Op, o request.WriteOptions, sc *scratch,
) (lsn, seen cluster.LSN, err error) {
	for claim := ClaimOf(ops, o); ; claim.Class = max(claim.Class, admit.Finishing) {
		if lsn, seen, err = srv.appendAdmitted(ctx, r, ops, claim, sc); err != errWaits {
			break
		}
		if err = srv.table.Await(ctx, sc.wait); err != nil {
			break
		}
	}
	srv.table.Leave(&sc.writer)
	return lsn, seen, err
}

// admitLocked returns nil if a write that has not happened yet may be carried out now.
func (srv *Server) admitLocked(s *state.Ownership, ops []request.Op, sc *scratch) (err error) {
	if sc.writer.Run != nil && !ownsAll(s.Writable, ops) {
		switch q := sc.request; {
		case ownsAll(s.Slots, ops):
			return ErrHeld
		case q.HasID() && q.MayHaveDuplicate():
			return conflict.ErrBroken // only a refusal keeps the other try from happening
		}
		return kverr.ErrCrossGroup
	}
	sc.now = 0
	sc.writer.Uses = srv.usesLocked(ops, sc)
	if sc.wait, err = srv.table.Admit(&sc.writer, ops, s); sc.wait != nil {
		return errWaits
	}
	return err
}

// turnAwayLocked is the result of appendLocked after an error of the conflict table.
func (srv *Server) turnAwayLocked(
	r *insync.Term, ops []request.Op, sc *scratch, why error,
) (lsn, seen cluster.LSN, err error) {
	if !errors.Is(why, conflict.ErrBroken) {
		return 0, 0, why
	}
	var refusal error = &kverr.ConflictError{}
	if errors.Is(why, kverr.ErrOverdue) {
		refusal = kverr.Both(refusal, kverr.ErrOverdue)
	}
	sc.reset()
	seen, err = srv.refuseLocked(r, ops, sc, 0, refusal)
	return 0, seen, err
}

// mayHaveRead reports whether an operation builds on an entry that its run may have read. If that
// entry has expired since, the run must begin again: KeepTTL would keep nothing.
func (sc *scratch) mayHaveRead(op *request.Op) bool {
	return sc.writer.Run != nil && sc.writer.Run.Reads && op.Kind != request.OpDelete
}

// addAbsent adds the deletions that have found nothing. A prepare must hold their keys too, or
// another writer could put them in before the commit.
func (sc *scratch) addAbsent(ops []request.Op) {
	for i := range ops {
		if op := &ops[i]; sc.find(op.Key) < 0 {
			sc.add(record.Record{Slot: op.Slot, Key: op.Key, Tombstone: true}, len(ops))
		}
	}
}

// commitRunLocked appends the records of a commit, or what its Stager makes of them, if the run is
// intact.
func (srv *Server) commitRunLocked(
	s *state.Ownership, ops []request.Op, sc *scratch,
) (lsn cluster.LSN, err error) {
	recs, stager := sc.recs, sc.writer.Run.Stager
	if stager != nil {
		recs, err = stager.Stage(recs, sc.sums(ops))
		if err = cmp.Or(srv.misread(), err); err != nil { // Stage may read the store
			return 0, err
		}
	}
	srv.table.Save(recs, srv.engine)
	if !srv.state.MayAppend(s.Term, recs) {
		return 0, ErrHeld
	}
	changed := sc.recs
	if stager != nil && ops[0].IsGuard() { // guards are prepared apart, and change nothing
		changed = nil
	}
	if err := srv.table.BeginCommit(&sc.writer, changed, s); err != nil {
		return 0, err
	}
	lsn, err = srv.logLocked(s.Term, recs, nil)
	srv.table.EndCommit(&sc.writer)
	if lsn > 0 && stager != nil {
		stager.Staged()
	}
	return lsn, err
}

// Prepare appends what the run's Stager makes of operations that CheckOps has accepted, and waits
// for the commit point. The error is ErrCrossGroup if this node serves only some of their slots.
func (srv *Server) Prepare(
	ctx context.Context, r *insync.Term, ops []request.Op, run *request.Run,
) error {
	o := request.WriteOptions{Run: run}
	o.Ends = run.Stager != nil && run.Stager.Decides()
	_, err := srv.writeHere(ctx, r, ops, o)
	return err
}

// ResolveLocked is CommitLocked for an entry that ends intents. It breaks no run: the prepare has
// broken the earlier readers, and later ones wait for the intents.
func (srv *Server) ResolveLocked(r *insync.Term, recs []record.Record) (cluster.LSN, error) {
	if !srv.state.MayAppend(r, recs) {
		return 0, ErrHeld
	}
	if err := srv.misread(); err != nil { // replicas would take an entry that lacks a deletion
		return 0, err
	}
	if err := srv.engine.Reserve(0); err != nil { // a commit on a full disk would fail the node
		return 0, kverr.Both(kverr.ErrFull, err)
	}
	srv.table.Save(recs, srv.engine)
	lsn, err := srv.logLocked(r, recs, nil)
	if lsn > 0 { // it has not waited, but the limiter must not take its queue for distance
		r.Appended(lsn, sizeOfRecords(recs))
	}
	return lsn, err
}

// RecallLocked looks for the receipt of a request in a slot, as a write does before it happens.
func (srv *Server) RecallLocked(
	r *insync.Term, slot cluster.Slot, q *request.Request,
) (cluster.LSN, error) {
	return srv.recallLocked(r, []request.Op{{Slot: slot}}, q)
}

// Confirm waits until an answer that depends on the entry at lsn may be given, as a write does.
// Errors match ErrUnconfirmed.
func (srv *Server) Confirm(ctx context.Context, r *insync.Term, lsn cluster.LSN) error {
	return srv.acknowledge(ctx, r, lsn, request.WriteOptions{})
}
