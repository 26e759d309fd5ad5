package write

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/replica"
)

// Shares of the store's limit, as divisors.
const (
	freeShare = 16 // is kept free, so that writers need not wait for eviction
	runShare  = 64 // is freed in one run, up to maxEvictRun
	// A full cache leaves a tombstone for each new entry. They may take tombstoneShare. While a
	// sync needs them, or a replica has not confirmed them, they may take config.NeededShare.
	tombstoneShare = 64
)

const (
	maxEvictRun = 1 << 20
	// maxSpared ends a run that keeps getting victims with intents.
	maxSpared = 16
	// evictBatch is how many deletions share an entry of the log. The longest keys take 1 MiB.
	evictBatch = 1 << 20 / record.MaxKey
	// A primary cleans instead of evicting while more than primaryDead percent of the live bytes
	// are dead. A replica cannot evict, so it cleans harder.
	primaryDead = 12
	replicaDead = 2
)

// evictor is the state of eviction. The goroutine that evicts has called lockSpace.
type evictor struct {
	count   atomic.Int64 // entries that this node has evicted
	starved atomic.Bool  // others have taken the space that a writer made: they must queue now
}

// cache is an engine that has a limit and can evict.
type cache struct {
	storage.Evicter
	limit int64
}

func (srv *Server) cache() (cache, bool) {
	e, ok := srv.cfg.Cache()
	if !ok {
		return cache{}, false
	}
	return cache{e, e.Budget().Limit()}, true
}

// high returns how many bytes the store may hold before eviction begins.
func (c cache) high() int64 { return c.limit - c.limit/freeShare }

func (c cache) run() int64 { return min(c.limit/runShare+1, maxEvictRun) }

// KeepSpace frees space in a cache before writers need it, until ctx ends. It returns at once if
// the store is no cache.
func (srv *Server) KeepSpace(ctx context.Context) {
	c, ok := srv.cache()
	if !ok {
		return
	}
	// Writes trigger the budget's alarm. The ticker is for other changes, such as a promotion or a
	// sync.
	t := time.NewTicker(time.Second)
	defer t.Stop()
	for level := c.high(); ; {
		select {
		case <-c.Budget().Alarm(level):
		case <-t.C:
		case <-ctx.Done():
			return
		}
		for level = c.high(); c.Budget().Caches() && c.Held() > level; {
			if !srv.relieve(ctx, c) {
				level = max(level, c.Held()+c.run()) // do not try again after each write
			}
		}
	}
}

// relieve does one run of KeepSpace. It reports whether another one may free more.
func (srv *Server) relieve(ctx context.Context, c cache) bool {
	if srv.lockSpace(ctx) != nil {
		return false
	}
	s := srv.state.Serving.Load()
	if s == nil || !s.Write {
		defer srv.unlockSpace()
		if srv.state.Load().Machine.State == replica.Following {
			srv.env.Tidied(srv.trimTombstones(c, srv.link.Commit()))
			srv.env.Tidied(c.Compact(c.high()-c.run(), replicaDead))
		}
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	more, err := srv.evictRun(ctx, c, s, c.run())
	srv.unlockSpace()
	// Tombstones take space until they are committed. Do not evict entries to make up for that.
	return err == nil && srv.waitForLog(ctx, s.Term) == nil && more
}

// waitForLog waits until all that is in the log is committed.
func (srv *Server) waitForLog(ctx context.Context, r *insync.Term) error {
	return r.Wait(ctx, srv.ring.Last())
}

// trimTombstones drops the tombstones up to an LSN that are too many for a full cache.
func (srv *Server) trimTombstones(c cache, upTo cluster.LSN) error {
	return srv.engine.Purge(upTo, min(c.limit/tombstoneShare, srv.cfg.TombstoneBytes))
}

// evictRun frees about want bytes: first of tombstones and dead data, then of evictable entries. It
// returns false if it can do no more for now.
func (srv *Server) evictRun(
	ctx context.Context, c cache, s *state.Ownership, want int64,
) (bool, error) {
	r, target := s.Term, c.Held()-want
	err := srv.trimTombstones(c, min(r.Committed(), srv.env.Pinned()))
	most := c.limit / config.NeededShare
	if err == nil && c.Usage().Tombstones > most {
		// A sync that needs these has to copy their shards again.
		if err = srv.engine.Purge(r.Committed(), most); err == nil && c.Usage().Tombstones > most {
			return false, nil
		}
	}
	if err == nil {
		err = c.Compact(target, primaryDead)
	}
	// Count what is evicted, and not what is held: writers fill the store meanwhile.
	spared := 0
	for want = min(want, c.Held()-target); err == nil && want > 0 && spared < maxSpared; {
		var victims []storage.Victim
		if victims, err = c.Victims((*storage.SlotMask)(s.Writable), want); len(victims) == 0 {
			break
		}
		bytes, failed := srv.evictAll(ctx, r, victims)
		if failed != nil {
			return false, failed
		}
		if _, intents := srv.table.Intents(); bytes == 0 && intents {
			spared++
		}
		want -= bytes
		err = c.Sweep()
	}
	if err != nil {
		srv.env.Tidied(err)
		return false, request.ReadFault(err)
	}
	return want <= 0, nil
}

// evictAll deletes victims, and returns their size. It waits until this node's store shows that.
func (srv *Server) evictAll(
	ctx context.Context, r *insync.Term, victims []storage.Victim,
) (int64, error) {
	if err := srv.engine.Reserve(0); err != nil { // the disk is full
		return 0, kverr.Both(kverr.ErrFull, err)
	}
	total, recs := int64(0), make([]record.Record, 0, min(len(victims), evictBatch))
	for len(victims) > 0 {
		shard, count := victims[0].Slot.Shard(), 1
		for count < min(len(victims), evictBatch) && victims[count].Slot.Shard() == shard {
			count++
		}
		srv.engine.Lock(shard)
		bytes, err := srv.evictLocked(r, victims[:count], recs)
		srv.engine.Unlock(shard)
		srv.FaultOfStore(err)
		if err != nil {
			return 0, err
		}
		total, victims = total+bytes, victims[count:]
	}
	_, end := srv.ring.Bounds()
	if err := r.WaitHere(ctx, end); err != nil {
		return 0, err
	}
	return total, ctx.Err()
}

// evictLocked appends one entry that deletes victims of one shard, and returns their size. A key
// that was written since it was chosen stays, and so does one with an intent. recs is an empty
// buffer.
func (srv *Server) evictLocked(
	r *insync.Term, victims []storage.Victim, recs []record.Record,
) (int64, error) {
	bytes := 0
	for _, v := range victims {
		if cur, ok := srv.engine.Current(v.Slot, v.Key); ok && cur.Evictable && cur.LSN == v.LSN &&
			srv.table.Holds(v.Slot, v.Key) != conflict.Prepared {
			recs = append(recs, record.Record{Slot: v.Slot, Key: v.Key, Tombstone: true})
			bytes += record.HeaderSize + len(v.Key) + len(cur.Value)
		}
	}
	if len(recs) == 0 {
		return 0, nil
	}
	if _, err := srv.CommitLocked(r, recs); err != nil {
		return 0, err
	}
	srv.evict.count.Add(int64(len(recs)))
	return int64(bytes), nil
}
