package raftnode

import (
	"testing"

	"github.com/hashicorp/raft"
)

// Raft's check of the previous entry keeps logs alike. It is left out in one case only.
func TestOnlyTheEndOfAnAppliedSnapshotGoesUnchecked(t *testing.T) {
	const applied, ahead = 2, 1000
	for name, x := range map[string]struct {
		snapshot, prev, term, stored uint64
		entries                      int
		unchecked                    bool
	}{
		"the end":             {applied, applied, 7, 1, 1, true},
		"another index":       {applied, applied + 1, 7, 1, 1, false},
		"another term":        {applied, applied, 6, 1, 1, false},
		"not applied":         {ahead, ahead, 7, 1, 1, false},
		"an entry to compare": {applied, applied, 7, applied, 1, false},
		"an undecided entry":  {applied, applied, 7, applied, 1, true},
		"no entries":          {applied, applied, 7, 1, 0, false},
	} {
		e := snapshotEnd{log: raft.NewInmemStore()}
		stored := &raft.Log{Index: x.stored, Term: 7}
		if name == "an undecided entry" {
			stored.Term = 5
		}
		if err := e.log.StoreLog(stored); err != nil {
			t.Fatal(err)
		}
		e.amend(&raft.InstallSnapshotRequest{LastLogIndex: x.snapshot, LastLogTerm: 7}, 0)
		req := &raft.AppendEntriesRequest{PrevLogEntry: x.prev, PrevLogTerm: x.term,
			Entries: make([]*raft.Log, x.entries)}
		if e.amend(req, applied); (req.PrevLogEntry == 0) != x.unchecked {
			t.Errorf("%s: the request follows entry %d", name, req.PrevLogEntry)
		}
		if kept := e.log.GetLog(x.stored, new(raft.Log)) == nil; kept != (stored.Term == 7) {
			t.Errorf("%s: the stored entry is kept: %v", name, kept)
		}
	}
}
