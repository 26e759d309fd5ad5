package read

import (
	"slices"

	"github.com/hessonite/kv/internal/node/conflict"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/write"
	"github.com/hessonite/kv/internal/storage"
)

// A primary logs the deletion of an expired entry before any reader sees the entry as gone. On a
// full disk it cannot. Reads then leave the entry out once it is overdue: it has expired so long
// ago that no other node's clock says otherwise. This file has the cases in which a read decides that
// without write.Server.Expire.

// overdueAtReplica returns the time up to which a replica leaves expired entries out, or 0. That
// counts from the moment of its data, because the primary may have extended an entry since. Call it
// before the store is read.
func (srv *Server) overdueAtReplica(o request.ReadOptions) int64 {
	age, _, known := srv.link.Age()
	if !known || o.Foreign && o.LocalOnly { // the second asks for whatever the store holds
		return 0
	}
	return max(0, srv.cfg.Earliest()-(age+write.OverdueAfter).Milliseconds())
}

// LeaveOutOverdue makes the reads of a snapshot that was just pinned leave out what is overdue now.
// Nothing expires later in a snapshot.
func (srv *Server) LeaveOutOverdue(run *conflict.Run) {
	if !srv.writes.CanExpire() {
		run.SetOverdue(srv.cfg.Earliest() - write.OverdueAfter.Milliseconds())
	}
}

func hasExpiredBy(e *storage.Entry, upTo int64) bool {
	return e.ExpiresAt != 0 && e.ExpiresAt <= upTo
}

// hideOverdue turns the entries that have expired up to a time into tombstones.
func hideOverdue(entries []storage.Entry, upTo int64) {
	for i := range entries {
		if e := &entries[i]; hasExpiredBy(e, upTo) {
			*e = storage.Entry{Key: e.Key, LSN: e.LSN, Tombstone: true}
		}
	}
}

// withoutTombstones removes the entries that were hidden from a page. Its cursor stays valid.
func withoutTombstones(entries []storage.Entry) []storage.Entry {
	return slices.DeleteFunc(entries, func(e storage.Entry) bool { return e.Tombstone })
}
