package read

import (
	"bytes"
	"context"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/scan"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
)

// This file has what the snapshots of queries need of a primary beyond SnapshotKeys and
// SnapshotPage. Such a snapshot waits for no write that it does not read.

const (
	// expiryStep is for how long ExpireForQuery waits for a disk that flushes nothing.
	expiryStep = 250 * time.Millisecond
	// These bound the work of one request for a count: the keys that the engine counts, and the
	// keys that are read one by one.
	maxTallied = 16 * pageCount
	maxPassed  = pageCount / 4
)

// ExpireForQuery deletes the entries that have expired, before a query pins its snapshot. It gives
// up if the disk stalls, because the deletions of unrelated keys must not stop the query.
func (srv *Server) ExpireForQuery(ctx context.Context, s *state.Ownership) {
	for {
		_, before := srv.ring.Bounds()
		step, cancel := context.WithTimeout(ctx, expiryStep)
		srv.writes.ExpireDue(step, s.Term, 0)
		isDone := step.Err() == nil
		cancel()
		_, flushed := srv.ring.Bounds()
		isStalled := flushed == before && flushed < srv.ring.Last()
		if isDone || isStalled || ctx.Err() != nil {
			return
		}
	}
}

// AwaitPinned waits for the commit of the writes that a snapshot has pinned, as far as they are in
// a range, or to some keys if the range is nil. Call it before the store is read: on disk, that
// shows a write only after its flush.
func (srv *Server) AwaitPinned(
	ctx context.Context, s *state.Ownership, run *conflict.Run, in *storage.Range, keys [][]byte,
) error {
	pinned := srv.table.PinnedAt(run)
	if s.Term.HasCommitted(pinned) {
		return nil
	}
	isRead := make(map[string]bool, len(keys))
	for _, key := range keys {
		isRead[string(key)] = true
	}
	last := srv.ring.LastChange(s.Term.Committed(), pinned, func(_ cluster.Slot, key []byte) bool {
		return isRead[string(key)] || (in != nil && in.Has(key))
	})
	return awaitCommit(ctx, s.Term, last)
}

// SnapshotCount counts up to q.Limit keys of a snapshot, in slots that the node serves. If it
// returns a cursor, the caller asks again for the keys behind it. isFirst is false then. It
// fails with ErrExpiring if a key expires up to lastsUntil, which may be 0.
func (srv *Server) SnapshotCount(
	ctx context.Context, run *conflict.Run, q scan.KeyQuery, isFirst bool, lastsUntil int64,
) (count int, cursor []byte, _ error) {
	// On a full disk, the store's count would leave out what has become overdue since the pin.
	if isFirst && srv.writes.CanExpire() && srv.table.IsRangeUnwritten(run, q.Range) {
		stored, err := srv.countStored(ctx, q, min(q.Limit, maxTallied), lastsUntil)
		if err != nil {
			return 0, nil, err
		}
		if stored < maxTallied && srv.table.IsRangeUnwritten(run, q.Range) {
			return stored, nil, nil
		}
	}
	for limit := q.Limit; count < maxPassed; q.Range = q.After(cursor, q.Reverse) {
		if err := ctx.Err(); err != nil {
			return 0, nil, err
		}
		q.KeysOnly, q.Limit = true, min(limit-count, pageKeys)
		page, err := srv.pinnedPage(ctx, run, q)
		if err != nil {
			return 0, nil, err
		}
		for i := range page.Entries {
			at := page.Entries[i].ExpiresAt
			if at != 0 && at <= lastsUntil {
				return 0, nil, ErrExpiring
			}
		}
		count += len(page.Entries)
		if page.Cursor == nil || count == limit {
			return count, nil, nil
		}
		cursor = bytes.Clone(page.Cursor)
	}
	return count, cursor, nil
}

// countStored is Count for the range and the slots of a query.
func (srv *Server) countStored(
	ctx context.Context, q scan.KeyQuery, limit int, lastsUntil int64,
) (int, error) {
	count := 0
	var failed error
	for first, last := range q.Slots.Ranges() {
		part := pageQuery{prefix: q.Prefix, from: q.From, to: q.To, slot: int(first),
			last: int(last), count: true, lastsUntil: lastsUntil}
		srv.pagesFrom(ctx, part, limit-count, func(p pageResult, err error) bool {
			count, failed = count+p.Count, err
			return true
		})
		if failed != nil {
			return 0, failed
		}
	}
	return count, nil
}
