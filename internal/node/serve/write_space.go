package serve

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
)

// vainRounds is how often a writer may find nothing to evict before it gives up. Once is not enough:
// the room may belong to evictable entries that are being written at that moment.
const vainRounds = 3

// appendOps calls appendOnce. If the store is full, it makes room and tries again.
func (n *Server) appendOps(
	ctx context.Context, r *insync.Term, ops []request.Op, sc *scratch,
) (lsn, seen cluster.LSN, err error) {
	if !n.evict.starved.Load() || onlyDeletes(ops) {
		if lsn, seen, err = n.appendOnce(r, ops, sc); !errors.Is(err, kverr.ErrFull) {
			return lsn, seen, err
		}
	}
	if err := n.lockRoom(ctx); err != nil {
		return 0, 0, err
	}
	defer n.unlockRoom()
	defer n.evict.starved.Store(false)
	evicted := n.evict.count.Load()
	for round, vain := 0, 0; ; round++ {
		// In the first round, the write may find the room that the last one has made.
		if lsn, seen, err = n.appendOnce(r, ops, sc); !errors.Is(err, kverr.ErrFull) || vain == vainRounds {
			return lsn, seen, err
		}
		c, evicts := n.cacheFor(sc.need)
		if !evicts {
			if n.makeRoom(min(r.Committed(), n.env.Pinned()), sc.need) {
				return n.appendOnce(r, ops, sc)
			}
			return lsn, seen, err
		}
		freed, failed := n.evictFor(ctx, c, r, sc.need, round)
		if failed != nil {
			// Whatever became of the evictions, the write has not happened.
			return 0, 0, cmp.Or(kverr.Without(failed, kverr.ErrUnconfirmed), kverr.ErrFenced)
		}
		if freed {
			continue
		}
		// A sync keeps its tombstones, unless that would make the evictions useless.
		upTo := r.Committed()
		if n.evict.count.Load() == evicted {
			upTo = min(upTo, n.env.Pinned())
		}
		if !n.makeRoom(upTo, sc.need) {
			vain++
		}
	}
}

// onlyDeletes reports whether all operations are deletions, which need not wait for room.
func onlyDeletes(ops []request.Op) bool {
	return !slices.ContainsFunc(ops, func(op request.Op) bool { return op.Kind != request.OpDelete })
}

// lockRoom waits until nobody else makes room.
func (n *Server) lockRoom(ctx context.Context) error {
	select {
	case n.makesRoom <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (n *Server) unlockRoom() { <-n.makesRoom }

// cacheFor returns the cache if eviction may make room for size bytes. A write that cannot fit in
// any case must not empty it.
func (n *Server) cacheFor(size int) (cache, bool) {
	c, ok := n.Cache()
	if !ok || !c.Budget().Caches() || n.engine.Stats().DiskFull {
		return c, false
	}
	// KeepSpace evicts for so many bytes in any case, so a small write needs no estimate.
	if int64(size) <= c.Limit-c.high() && c.Usage().Evictable > 0 {
		return c, true
	}
	s := n.state.Serving.Load()
	// Without slots, evictFor sends the write elsewhere.
	return c, s == nil || c.CouldFit((*storage.SlotMask)(s.Writable), size)
}

// evictFor evicts for a write of size bytes that has found no room: the write is large, or KeepSpace
// has fallen behind. It reports whether it has freed something.
func (n *Server) evictFor(ctx context.Context, c cache, r *insync.Term, size, round int) (bool, error) {
	if round > 0 {
		// Other writers have taken the room, or what takes it is not committed yet.
		n.evict.starved.Store(true)
		for s := range cluster.NumShards { // wait for the writes that are under way
			n.engine.Lock(cluster.Shard(s))
			n.engine.Unlock(cluster.Shard(s))
		}
		if err := n.waitForLog(ctx, r); err != nil {
			return false, err
		}
	}
	s := n.state.Serving.Load()
	if s == nil || s.Term != r {
		return false, kverr.Both(kverr.ErrNoOwner, replog.ErrGateClosed)
	}
	before := n.evict.count.Load()
	all, err := n.evictRun(ctx, c, s, max(0, c.Held()+int64(size)-c.Limit)+c.run())
	return all || n.evict.count.Load() != before, err
}

// makeRoom frees what deletions have left, and then drops tombstones up to limit before their time,
// the oldest first. It reports whether there is then room for a write of size bytes. If a replica
// is away for longer than the remaining tombstones reach back, it needs a larger sync when it
// returns. That is better than to refuse a write although everything was deleted. The caller has
// called lockRoom.
func (n *Server) makeRoom(limit cluster.LSN, size int) bool {
	s := n.engine.Stats()
	if s.DiskFull { // tombstones are not what fills the disk
		return false
	}
	if n.squeeze(size) {
		return true
	}
	for marks := s.MarkBytes; marks > 0; {
		if err := n.engine.Purge(limit, max(0, marks-max(marks/8, int64(size)))); err != nil {
			n.env.Tidied(err)
			return false
		}
		if n.squeeze(size) {
			return true
		}
		left := n.engine.Stats().MarkBytes
		if left >= marks { // replicas still need all of them
			return false
		}
		marks = left
	}
	return false
}

// squeeze reports whether there is room for size bytes, after the engine has freed what is dead.
func (n *Server) squeeze(size int) bool {
	if n.engine.Reserve(size) == nil {
		n.engine.Release(size)
		return true
	}
	e, ok := n.engine.(storage.Settler)
	if !ok {
		return false
	}
	ok, err := e.Squeeze(size)
	n.env.Tidied(err)
	return ok
}
