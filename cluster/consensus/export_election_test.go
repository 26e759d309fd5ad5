package consensus

import (
	"math"

	"github.com/hashicorp/raft"
)

// OnRole calls f on the goroutine that changes a voter's role, right after the change.
func OnRole(c *Coordinator, f func(raft.RaftState)) {
	c.raft().RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if role, ok := o.Data.(raft.RaftState); ok {
			f(role)
		}
		return false
	}))
}

func headerOf(c *Coordinator) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(c.seat()),
		Addr: c.network.EncodePeer(c.seat(), c.network.LocalAddr())}
}

// SendHeartbeat sends a heartbeat as the leader of the term would.
func SendHeartbeat(from, to *Coordinator, term uint64) error {
	return from.network.AppendEntries(to.seat(), to.network.LocalAddr(),
		&raft.AppendEntriesRequest{RPCHeader: headerOf(from), Term: term},
		&raft.AppendEntriesResponse{})
}

// AskForVote asks as a candidate in a hand-over would, whose log has all entries up to logTerm.
func AskForVote(from, to *Coordinator, term, logTerm uint64) (granted bool, err error) {
	var resp raft.RequestVoteResponse
	err = from.network.RequestVote(to.seat(), to.network.LocalAddr(),
		&raft.RequestVoteRequest{RPCHeader: headerOf(from), Term: term, LeadershipTransfer: true,
			LastLogTerm: logTerm, LastLogIndex: math.MaxUint32}, &resp)
	return resp.Granted, err
}

// StoreHalfAVote does the first of the two writes with which Raft stores a vote.
func StoreHalfAVote(c *Coordinator, term uint64) error {
	return c.store.SetUint64([]byte(voteTermKey), term)
}

// InTouch reports whether a voter has heard from a leader lately.
func InTouch(c *Coordinator) bool { return c.inTouch() }
