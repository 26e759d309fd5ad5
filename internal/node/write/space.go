package write

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
)

// maxEmptyRounds is how often a writer may find nothing to evict before it gives up. Once is not
// enough: the space may belong to evictable entries that are being written at that moment.
const maxEmptyRounds = 3

// appendOps calls appendOnce. If the store is full, it makes space and tries again.
func (srv *Server) appendOps(
	ctx context.Context, r *insync.Term, ops []request.Op, sc *scratch,
) (lsn, seen cluster.LSN, err error) {
	if !srv.evict.starved.Load() || onlyDeletes(ops) {
		if lsn, seen, err = srv.appendOnce(r, ops, sc); !errors.Is(err, kverr.ErrFull) {
			return lsn, seen, err
		}
	}
	if err := srv.lockSpace(ctx); err != nil {
		return 0, 0, err
	}
	defer srv.unlockSpace()
	defer srv.evict.starved.Store(false)
	evicted := srv.evict.count.Load()
	for round, empty := 0, 0; ; round++ {
		// In the first round, the write may find the space that the last one has made.
		lsn, seen, err = srv.appendOnce(r, ops, sc)
		if !errors.Is(err, kverr.ErrFull) || empty == maxEmptyRounds {
			return lsn, seen, err
		}
		c, evicts := srv.cacheFor(sc.need)
		if !evicts {
			// What is too little for an ordinary write may be enough for a reserved one.
			if srv.makeSpace(min(r.Committed(), srv.env.Pinned()), sc.need) || isReserved(ops) {
				return srv.appendOnce(r, ops, sc)
			}
			return lsn, seen, err
		}
		freed, failed := srv.evictFor(ctx, c, r, sc.need, round)
		if failed != nil {
			// Whatever became of the evictions, the write has not happened.
			return 0, 0, cmp.Or(kverr.Without(failed, kverr.ErrUnconfirmed), kverr.ErrFenced)
		}
		if freed {
			continue
		}
		// A sync keeps its tombstones, unless that would make the evictions useless.
		upTo := r.Committed()
		if srv.evict.count.Load() == evicted {
			upTo = min(upTo, srv.env.Pinned())
		}
		if !srv.makeSpace(upTo, sc.need) {
			empty++
		}
	}
}

// onlyDeletes reports whether all operations are deletions, which need not wait for space.
func onlyDeletes(ops []request.Op) bool {
	return !slices.ContainsFunc(ops, func(op request.Op) bool {
		return op.Kind != request.OpDelete
	})
}

// lockSpace waits until nobody else makes space.
func (srv *Server) lockSpace(ctx context.Context) error {
	select {
	case srv.freeing <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (srv *Server) unlockSpace() { <-srv.freeing }

// cacheFor returns the cache if eviction may make space for size bytes. A write that cannot fit in
// any case must not empty it.
func (srv *Server) cacheFor(size int) (cache, bool) {
	c, ok := srv.cache()
	if !ok || !c.Budget().Caches() || srv.engine.Stats().DiskFull {
		return c, false
	}
	// KeepSpace frees that many bytes in any case, so a small write needs no estimate.
	if int64(size) <= c.limit-c.high() && c.Usage().Evictable > 0 {
		return c, true
	}
	s := srv.state.Serving.Load()
	// Without slots, evictFor sends the write elsewhere.
	return c, s == nil || c.CouldFit((*storage.SlotMask)(s.Writable), size)
}

// evictFor evicts for a write of size bytes that has found no space: the write is large, or
// KeepSpace has fallen behind. It reports whether it has freed something.
func (srv *Server) evictFor(
	ctx context.Context, c cache, r *insync.Term, size, round int,
) (bool, error) {
	if round > 0 {
		// Other writers have taken the space, or what takes it is not committed yet.
		srv.evict.starved.Store(true)
		for s := range cluster.NumShards { // wait for the writes that are under way
			srv.engine.Lock(cluster.Shard(s))
			srv.engine.Unlock(cluster.Shard(s))
		}
		if err := srv.waitForLog(ctx, r); err != nil {
			return false, err
		}
	}
	s := srv.state.Serving.Load()
	if s == nil || s.Term != r {
		return false, ErrHeld
	}
	before := srv.evict.count.Load()
	all, err := srv.evictRun(ctx, c, s, max(0, c.Held()+int64(size)-c.limit)+c.run())
	return all || srv.evict.count.Load() != before, err
}

// makeSpace frees what deletions have left, and then drops tombstones up to limit before their
// time, the oldest first. It reports whether there is then space for a write of size bytes. If a
// replica is away for longer than the remaining tombstones reach back, it needs a larger sync when
// it returns. That is better than to refuse a write although everything was deleted. The caller has
// called lockSpace.
func (srv *Server) makeSpace(limit cluster.LSN, size int) bool {
	s := srv.engine.Stats()
	if s.DiskFull { // tombstones are not what fills the disk
		return false
	}
	if srv.squeeze(size) {
		return true
	}
	for marks := s.MarkBytes; marks > 0; {
		if err := srv.engine.Purge(limit, max(0, marks-max(marks/8, int64(size)))); err != nil {
			srv.env.Tidied(err)
			return false
		}
		if srv.squeeze(size) {
			return true
		}
		left := srv.engine.Stats().MarkBytes
		if left >= marks { // replicas still need all of them
			return false
		}
		marks = left
	}
	return false
}

// squeeze reports whether there is space for size bytes, after the engine has freed what is dead.
func (srv *Server) squeeze(size int) bool {
	if srv.engine.Reserve(size) == nil {
		srv.engine.Release(size)
		return true
	}
	e, ok := srv.engine.(storage.Settler)
	if !ok {
		return false
	}
	ok, err := e.Squeeze(size)
	srv.env.Tidied(err)
	return ok
}
