package consensus

import (
	"errors"

	"github.com/hashicorp/raft"
)

// snapshotEnd is the last entry that the latest snapshot from a leader covers.
//
// A leader's request names the entry that its own entries follow. Raft finds the end of a snapshot
// only while nothing follows it. So if the leader sends the first entries after a snapshot twice,
// the voter refuses them, gets the same snapshot again, and refuses them again, without end.
type snapshotEnd struct {
	log         raft.LogStore
	index, term uint64
}

// amend sees each request before Raft does. If a request follows the end of the snapshot, amend
// makes the check that Raft cannot make, and takes it out of the request. That is safe once the
// voter has applied that entry: it is decided then, so it is the same in every later leader's log.
func (e *snapshotEnd) amend(request any, r *raft.Raft) {
	switch req := request.(type) {
	case *raft.InstallSnapshotRequest:
		e.index, e.term = req.LastLogIndex, req.LastLogTerm
	case *raft.AppendEntriesRequest:
		if e.index == 0 || req.PrevLogEntry != e.index || req.PrevLogTerm != e.term ||
			len(req.Entries) == 0 || r == nil || r.AppliedIndex() < e.index {
			return
		}
		// If the log has an entry there, it may be an undecided one, and Raft has to compare it.
		if errors.Is(e.log.GetLog(e.index, new(raft.Log)), raft.ErrLogNotFound) {
			req.PrevLogEntry, req.PrevLogTerm = 0, 0
		}
	}
}
