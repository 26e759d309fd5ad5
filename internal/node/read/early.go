package read

import (
	"bytes"
	"context"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
)

// An early read shows a run the end of the log, whether that is committed or not. The next writer
// of a busy key can then work during the commit of the last. The run owes the wait for that commit,
// and package txn sees to it that no outcome leaves before it has paid.

// MaxEarlyAge is how long the oldest entry may wait for its commit before reads are no longer
// early. In a stall, a caller that waits at its read fails cleanly when its time is up. One that
// has read early appends its writes, and gets ErrUnconfirmed.
const MaxEarlyAge = 100 * time.Millisecond

// ConfirmEarly is ConfirmRead for a run that may read early. If it has not waited for seen, it
// returns the version that the run owes. Otherwise it returns the zero version.
func (srv *Server) ConfirmEarly(
	ctx context.Context, s *state.Ownership, seen cluster.LSN, early bool,
) (owed cluster.Version, _ error) {
	// Every wait covers the log that the term has inherited, so nothing of that is owed.
	if !early || seen <= s.Term.Inherited || s.Term.HasCommitted(seen) ||
		s.Term.Admission().Age() > MaxEarlyAge {
		return owed, srv.ConfirmRead(ctx, s, seen)
	}
	srv.ring.Expose(seen)
	return s.Term.Version(seen), srv.ConfirmRead(ctx, s, 0)
}

// AwaitOwed returns nil once a version that a run owes is committed. A later term may have dropped
// that entry, and given its LSN to another one. So there the error is conflict.ErrBroken.
func (srv *Server) AwaitOwed(ctx context.Context, s *state.Ownership, owed cluster.Version) error {
	if s.Term.Version(owed.LSN()) != owed {
		return conflict.ErrBroken
	}
	return srv.ConfirmRead(ctx, s, owed.LSN())
}

// newestEntries is readEntries with the changes that are not flushed yet. It does not read all keys
// at one moment: the caller has entered them in a conflict table, and looks again after a write.
func (srv *Server) newestEntries(keys []storage.Key) ([]storage.Entry, error) {
	// These come first, because a change stops being pending when the store shows it.
	entries, others := srv.pendingEntries(keys)
	if entries == nil {
		return srv.readEntries(keys)
	}
	stored, err := srv.readEntries(others)
	if err != nil {
		return nil, err
	}
	size := 0
	for i := range entries {
		e := &entries[i]
		if e.LSN == 0 {
			*e, stored = stored[0], stored[1:]
		} else {
			e.Key, e.Value = nil, bytes.Clone(e.Value)
		}
		if size += len(e.Value); size > maxManyBytes {
			return nil, errManyBytes
		}
	}
	return entries, nil
}

// pendingEntries returns the pending change of each key, or the zero Entry, and also the keys that
// have none. If no key has one, it returns nil.
func (srv *Server) pendingEntries(keys []storage.Key) (found []storage.Entry, others []storage.Key) {
	if srv.disk == nil {
		return nil, nil
	}
	for i, k := range keys {
		e, pending := srv.disk.Pending(k)
		if pending && found == nil {
			found = make([]storage.Entry, len(keys))
			others = append(others, keys[:i]...)
		}
		if pending {
			found[i] = e
		} else if found != nil {
			others = append(others, k)
		}
	}
	return found, others
}
