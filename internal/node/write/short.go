package write

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
)

// Most writes are one Set without a condition or Once. In memory, such a write takes a short path
// into the log, unless something would hold it up. It passes the same gate as any other, and is
// confirmed in the same way (answerAppended).

// isPlain reports whether a write can take the short path.
func isPlain(ops []request.Op, o request.WriteOptions) bool {
	return len(ops) == 1 && ops[0].Blind() && o.Request == nil && !o.Try.Repeated()
}

// writeShort carries out a write if it can take the short path. Otherwise nothing has happened.
func (srv *Server) writeShort(
	ctx context.Context, ops []request.Op, o request.WriteOptions,
) (v cluster.Version, appended bool, err error) {
	if s := srv.state.Serving.Load(); isPlain(ops, o) && srv.takesPlainWrites(s) &&
		ctx.Err() == nil && s.Term.HasRoom() {
		if lsn, failed := srv.appendPlain(s, &ops[0], o.Try); lsn > 0 {
			s.Term.Appended(lsn, opsSize(ops))
			v, err = srv.answerAppended(ctx, s.Term, lsn, o, failed)
			return v, true, err
		}
	}
	return v, false, nil
}

// takesPlainWrites reports whether a plain write would be appended without a wait. s may be nil.
func (srv *Server) takesPlainWrites(s *state.Ownership) bool {
	return s != nil && s.Write && srv.disk == nil && s.Term.WriteLimit.Load() == nil &&
		!srv.evict.starved.Load() &&
		srv.cfg.Enough(s.Term.Copies(srv.cfg.Hosted))
}

// appendPlain appends and applies a plain write that CheckOps has accepted. If it returns no LSN,
// nothing has happened, and the long path has to find out why. The error is that of the store.
func (srv *Server) appendPlain(
	s *state.Ownership, op *request.Op, t *request.Try,
) (lsn cluster.LSN, failed error) {
	if !s.Writable.Has(op.Slot) || op.TTL != 0 && !srv.cfg.Time.IsCurrent() {
		return 0, nil
	}
	sc := scratchPool.Get().(*scratch)
	rec := &sc.one[0]
	rec.Slot = op.Slot
	rec.Key = op.Key
	rec.Value = op.Value
	rec.ExpiresAt, rec.Evictable = op.ExpiresAt, op.Evictable
	shard := op.Slot.Shard()
	srv.engine.Lock(shard)
	if op.TTL != 0 { // other writes need not read the clock
		rec.ExpiresAt = op.Expiry(srv.cfg.Latest(), storage.Entry{}, false)
	}
	size := rec.Size()
	if srv.state.Serving.Load() == s && fitsLocked(t, s.Term) &&
		srv.table.Allows(op.Slot, op.Key) && srv.engine.Reserve(size) == nil {
		if srv.table.Idle(shard) { // the gate is passed: s is current, and has the slot
			srv.table.Save(sc.one[:], srv.engine)
			lsn, failed = srv.logLocked(s.Term, sc.one[:], t)
		} else {
			lsn, failed = commitTryLocked(t, srv, s.Term, sc.one[:])
		}
		srv.engine.Release(size)
	}
	srv.engine.Unlock(shard)
	sc.reset()
	scratchPool.Put(sc)
	srv.FaultOfStore(failed)
	return lsn, failed
}
