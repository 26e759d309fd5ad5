package serve

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
)

// Most writes are one Set without a condition or Once. In memory, such a write takes a short path
// into the log, unless something would hold it up. It passes the same gate as any other, and is
// confirmed in the same way (concludeWrite).

// isPlain reports whether a write can take the short path.
func isPlain(ops []request.Op, o request.WriteOptions) bool {
	return len(ops) == 1 && ops[0].Blind() && o.Request == nil && !o.Try.Repeated()
}

// writeShort carries out a write if it can take the short path. Otherwise nothing has happened.
func writeShort(
	ctx context.Context, n *Server, ops []request.Op, o request.WriteOptions,
) (v cluster.Version, appended bool, err error) {
	if s := n.state.Serving.Load(); isPlain(ops, o) && n.takesPlainWrites(s) && ctx.Err() == nil {
		if lsn, failed := n.appendPlain(s, &ops[0], o.Try); lsn > 0 {
			v, err = n.concludeWrite(ctx, s.Term, lsn, o, failed)
			return v, true, err
		}
	}
	return v, false, nil
}

// takesPlainWrites reports whether a plain write would be appended without a wait. s may be nil.
func (n *Server) takesPlainWrites(s *state.Ownership) bool {
	return s != nil && s.Write && n.disk == nil && s.Term.WriteLimit.Load() == nil &&
		!n.evict.starved.Load() && (n.cfg.MinInSync <= 1 || s.Term.Copies(n.cfg.Hosted) >= n.cfg.MinInSync)
}

// appendPlain appends and applies a plain write that CheckOps has accepted. If it returns no LSN,
// nothing has happened, and the long path has to find out why. The error is that of the store.
func (n *Server) appendPlain(s *state.Ownership, op *request.Op, t *request.Try) (lsn cluster.LSN, failed error) {
	if !s.Writable.Has(op.Slot) {
		return 0, nil
	}
	sc := scratchPool.Get().(*scratch)
	rec := &sc.one[0]
	rec.Slot, rec.Key, rec.Value = op.Slot, op.Key, op.Value
	rec.ExpiresAt, rec.Evictable = op.ExpiresAt, op.Evictable
	shard := op.Slot.Shard()
	n.engine.Lock(shard)
	if op.TTL != 0 { // no other write pays for a look at the clock
		rec.ExpiresAt = op.Expiry(n.cfg.Wall(), storage.Entry{}, false)
	}
	size := rec.Size()
	if n.state.Serving.Load() == s && fitsLocked(t, s.Term) && n.engine.Reserve(size) == nil {
		lsn, failed = commitTryLocked(t, n, s.Term, sc.one[:])
		n.engine.Release(size)
	}
	n.engine.Unlock(shard)
	sc.reset()
	scratchPool.Put(sc)
	n.FaultOfStore(failed)
	return lsn, failed
}
