package raftnode

import (
	"errors"

	"github.com/hashicorp/raft"
)

// snapshotEnd is the last entry that the latest snapshot from a leader covers.
//
// A leader's request names the entry that its own entries follow. Raft finds the end of a snapshot
// only while nothing follows it. So if the leader sends the first entries after a snapshot twice,
// the voter refuses them, gets the same snapshot again, and refuses them again, without end. The
// same happens if the voter has kept an undecided entry at that index (hashicorp/raft, issue 697).
type snapshotEnd struct {
	log         raft.LogStore
	index, term uint64
}

// amend sees each request before Raft does. If a request follows the end of the snapshot, amend
// makes the check that Raft cannot make, and takes it out of the request. That is safe once the
// voter has applied that entry: it is decided then, so it is the same in every later leader's log.
func (e *snapshotEnd) amend(request any, applied uint64) {
	switch req := request.(type) {
	case *raft.InstallSnapshotRequest:
		e.index, e.term = req.LastLogIndex, req.LastLogTerm
	case *raft.AppendEntriesRequest:
		if e.index == 0 || req.PrevLogEntry != e.index || req.PrevLogTerm != e.term ||
			len(req.Entries) == 0 || applied < e.index {
			return
		}
		if e.clear() {
			req.PrevLogEntry, req.PrevLogTerm = 0, 0
		}
	}
}

// clear reports whether the log has no entry at the end of the snapshot. It drops an entry of
// another term, with all before it, because as a leader this voter would pass them on. Raft
// replaces the entries after it: none of them can match the leader's.
func (e *snapshotEnd) clear() bool {
	var kept raft.Log
	if err := e.log.GetLog(e.index, &kept); err != nil {
		return errors.Is(err, raft.ErrLogNotFound)
	}
	first, err := e.log.FirstIndex()
	return err == nil && kept.Term != e.term && e.log.DeleteRange(first, e.index) == nil
}
