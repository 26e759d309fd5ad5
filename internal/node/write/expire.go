package write

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/admit"
	"github.com/hessonite/kv/internal/clock/clustertime"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/wait"
)

// ExpireDue appends the deletions of entries that have expired. It does so in several steps, so
// that writers get their turn.
//
// It passes over entries that a transaction holds, or whose slots this node does not serve. The
// engine returns these each time, perhaps before others, so ExpireDue has to ask for more. passed
// is how many of them the last call found. ExpireDue returns how many it found this time.
func (srv *Server) ExpireDue(ctx context.Context, r *insync.Term, passed int) int {
	// A step of a mass expiry ends early at a full window, once it has stepBytes. Longer steps would
	// keep the writes waiting on a narrow link.
	const run, stepBytes = 256, 8 << 10
	// The limiter may take a narrow link for a wide one, so each aheadBytes wait for their commit.
	const aheadBytes = 64 << 10
	ahead := 0
	begun := srv.cfg.Earliest() // what expires later is for the next turn
	for ctx.Err() == nil && !r.Fenced.Load() {
		want := run + passed
		keys := srv.due(ctx, min(begun, srv.cfg.Earliest()), want)
		s := srv.state.Serving.Load()
		if s == nil || s.Term != r {
			return passed
		}
		last, bytes := cluster.LSN(0), 0
		passed = 0
		for _, k := range keys {
			if !s.Writable.Has(k.Slot) {
				passed++
				continue
			}
			lsn, _, err := srv.Expire(r, k.Slot, k.Key)
			if err == errHeld {
				passed++
			} else if err != nil {
				return passed
			}
			if lsn == 0 {
				continue
			}
			size := len(k.Key) + record.HeaderSize
			last, bytes = max(last, lsn), bytes+size
			r.Appended(last, size)
			if len(keys) == want && bytes >= stepBytes && !r.Admission().IsOpen() {
				break
			}
		}
		// Before the deletions are committed, the engine would return the same entries again. It
		// may return fewer than asked for although there are more, so go on until none is deleted.
		if len(keys) < want && last == 0 || r.WaitHere(ctx, last) != nil {
			return passed
		}
		ahead += bytes
		if ahead >= aheadBytes {
			if r.Wait(ctx, last) != nil {
				return passed
			}
			ahead = 0
		}
		if len(keys) == want && !awaitRoom(ctx, r, bytes) {
			return passed
		}
		if passed == want {
			passed *= 2 // only such entries so far: look further
		}
	}
	return passed
}

// due returns up to want keys that have expired by now, or none if ctx ends first. The engine takes
// one such call at a time, while each snapshot and the node's sweep make their own.
func (srv *Server) due(ctx context.Context, now int64, want int) []storage.DueKey {
	select {
	case srv.looking <- struct{}{}:
	case <-ctx.Done():
		return nil
	}
	defer func() { <-srv.looking }()
	keys, _ := srv.engine.Due(now, want)
	return keys
}

// awaitRoom lets a mass expiry take turns with the writes, or it would hold up all their commits.
// It is never turned away: a snapshot relies on ExpireDue to go on until ctx or the term ends.
func awaitRoom(ctx context.Context, r *insync.Term, bytes int) bool {
	limiter, claim := r.Admission(), admit.Claim{Bytes: bytes, Class: admit.Finishing}
	for {
		switch err := limiter.Enter(ctx, claim, time.Minute); {
		case err == nil:
			limiter.Leave(claim)
			return true
		case err != kverr.ErrOverloaded:
			return false
		}
		if wait.Sleep(ctx, 10*time.Millisecond) != nil {
			return false
		}
	}
}

// Expire appends the deletion of an entry that has expired. gone is false if the key holds
// something else now. lsn is the LSN of the key's newest record in the log, also with ErrOverdue.
func (srv *Server) Expire(
	r *insync.Term, slot cluster.Slot, key []byte,
) (lsn cluster.LSN, gone bool, err error) {
	shard := slot.Shard()
	srv.engine.Lock(shard)
	defer func() {
		srv.engine.Unlock(shard)
		srv.FaultOfStore(err)
	}()
	cur, ok := srv.engine.Current(slot, key)
	if !ok || cur.Tombstone {
		return cur.LSN, true, nil
	}
	if cur.Damaged { // the sweep passes over it
		return 0, false, errHeld
	}
	if cur.ExpiresAt == 0 || cur.ExpiresAt > srv.cfg.Earliest() {
		return cur.LSN, false, nil
	}
	// Readers must not keep an entry alive for long: it may be that of a lock.
	if held := srv.table.Holds(slot, key); held == conflict.Prepared ||
		held == conflict.Locked &&
			srv.cfg.Earliest()-cur.ExpiresAt < conflict.LockLimit.Milliseconds() {
		return 0, false, errHeld
	}
	if err := srv.checkRoomToExpire(); err != nil {
		if cur.ExpiresAt <= srv.cfg.Earliest()-OverdueAfter.Milliseconds() {
			return cur.LSN, false, ErrOverdue
		}
		return 0, false, kverr.Both(kverr.ErrFull, err)
	}
	lsn, err = srv.CommitLocked(r, []record.Record{expiryOf(slot, key)})
	if err == nil && !record.Hidden(slot, key) {
		srv.expired.Add(1)
	}
	return lsn, err == nil, err
}

// checkRoomToExpire returns an error if the disk is so full that a commit would fail the node.
func (srv *Server) checkRoomToExpire() error {
	err := srv.engine.Reserve(0)
	if err != nil && srv.disk != nil && srv.disk.MayExpire() {
		return nil
	}
	return err
}

// CanExpire reports whether the store has space for the deletions of expired entries.
func (srv *Server) CanExpire() bool { return srv.checkRoomToExpire() == nil }

// expiryOf returns the tombstone of an entry that has expired.
func expiryOf(slot cluster.Slot, key []byte) record.Record {
	return record.Record{Slot: slot, Key: key, Tombstone: true, Expired: true}
}

var errHeld = errors.New("a transaction holds the key")

// OverdueAfter is how long after its expiry an entry is gone for readers even if its deletion is not
// in the log. The clocks of two nodes differ by less, so no later primary shows the entry again.
const OverdueAfter = clustertime.MaxDoubt

// ErrOverdue says that Expire could not append a deletion because the disk is full, and that the
// entry has expired at least OverdueAfter ago. Readers leave it out.
var ErrOverdue = errors.New("the disk has no space for the deletion of an expired entry")

// StaysVisible reports whether Expire could not append the deletion, because the key or all writes
// are held, or the disk is full and the entry is not overdue yet. Readers still get the entry then,
// because it might come back after they have seen it as gone.
func StaysVisible(err error) bool {
	return err == errHeld || errors.Is(err, replog.ErrGateClosed) || errors.Is(err, kverr.ErrFull)
}
