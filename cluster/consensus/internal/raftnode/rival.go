package raftnode

import (
	"bytes"
	"sync/atomic"

	"github.com/hashicorp/raft"
)

// rival breaks the tie between two voters that stand for election at the same moment.
//
// If their logs are equal, each grants the other's pre-vote, and then each votes for itself. With
// only two voters left, nobody wins until the next time-out. That is common when messages are slow,
// and then the time-out is long too. So the candidate with the higher address gives way, if the two
// requests have crossed. It stays free to vote. It gives way only once in a term, because the other
// may be unable to win.
type rival struct {
	last    atomic.Pointer[raft.RequestPreVoteRequest] // that another voter has sent
	gaveWay atomic.Uint64                              // in this term
}

func (r *rival) note(req *raft.RequestPreVoteRequest) { r.last.Store(req) }

// watch is called before this voter sends its own request. The function that it returns reports
// whether this voter gives way to one whose request has arrived since.
func (r *rival) watch(own *raft.RequestPreVoteRequest) (goesFirst func() bool) {
	before := r.last.Load()
	return func() bool {
		other := r.last.Load()
		return other != before && other.Term == own.Term && other.LastLogTerm == own.LastLogTerm &&
			other.LastLogIndex == own.LastLogIndex && bytes.Compare(other.Addr, own.Addr) < 0 &&
			r.gaveWay.Swap(own.Term) != own.Term
	}
}
