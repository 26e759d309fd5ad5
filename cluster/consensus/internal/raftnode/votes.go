package raftnode

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
)

// A vote takes three writes on the voter's disk, but a candidate knows only the speed of its own.
// If it needs the vote of a much slower disk, it would give each election up just before that vote
// arrives. So a vote that has come late lengthens the time-outs, until there is a leader again. An
// election that has failed for another reason, such as a split vote, is repeated as soon as before.

// requestVote asks a voter for its vote, and notes how long the answer has taken.
func (n *Node) requestVote(id raft.ServerID, at raft.ServerAddress,
	req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	began := time.Now()
	err := n.network.RequestVote(id, at, req, resp)
	// The voter may still be writing. It then answers the same request again without a write.
	if err != nil && time.Since(began) >= n.requestTimeout && n.seeksLeader() {
		err = n.network.RequestVote(id, at, req, resp)
	}
	took := int64(time.Since(began))
	if err == nil && n.seeksLeader() {
		n.slowestVote.Store(max(n.slowestVote.Load(), took))
	}
	return err
}

// seeksLeader reports whether Raft runs, and knows no leader.
func (n *Node) seeksLeader() bool {
	r := n.raft()
	if r == nil || r.State() == raft.Shutdown {
		return false
	}
	leader, _ := r.LeaderWithID()
	return leader == ""
}

// votingTime returns how long an election needs by the votes since the last leader, or zero.
func (n *Node) votingTime() time.Duration {
	if !n.seeksLeader() {
		n.slowestVote.Store(0)
	}
	return min(2*time.Duration(n.slowestVote.Load()), cluster.MaxFittedLease)
}
