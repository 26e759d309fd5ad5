//go:build heavy

package consensus

import (
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/internal/node/health"
)

// OnRole calls f on the goroutine that changes a voter's role, right after the change.
func OnRole(c *Coordinator, f func(raft.RaftState)) {
	libraryOf(c).RegisterObserver(raft.NewObserver(nil, false, func(o *raft.Observation) bool {
		if role, ok := o.Data.(raft.RaftState); ok {
			f(role)
		}
		return false
	}))
}

func libraryOf(c *Coordinator) *raft.Raft {
	r, _, _ := c.raft().Internals()
	return r
}

func networkOf(c *Coordinator) *raft.NetworkTransport {
	_, _, network := c.raft().Internals()
	return network
}

func configurationOf(peers []Peer) (conf raft.Configuration) {
	for _, s := range firstServers(peers) {
		conf.Servers = append(conf.Servers, raft.Server{Suffrage: raft.Voter,
			ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Address)})
	}
	return conf
}

func headerOf(c *Coordinator) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(c.serverID()),
		Addr: networkOf(c).EncodePeer(raft.ServerID(c.serverID()), networkOf(c).LocalAddr())}
}

// SendHeartbeat sends a heartbeat as the leader of the term would.
func SendHeartbeat(from, to *Coordinator, term uint64) error {
	return networkOf(from).AppendEntries(raft.ServerID(to.serverID()), networkOf(to).LocalAddr(),
		&raft.AppendEntriesRequest{RPCHeader: headerOf(from), Term: term},
		&raft.AppendEntriesResponse{})
}

// AskForVote asks as a candidate in a hand-over would, whose log has all entries up to logTerm.
func AskForVote(from, to *Coordinator, term, logTerm uint64) (granted bool, err error) {
	var resp raft.RequestVoteResponse
	err = networkOf(from).RequestVote(raft.ServerID(to.serverID()), networkOf(to).LocalAddr(),
		&raft.RequestVoteRequest{RPCHeader: headerOf(from), Term: term, LeadershipTransfer: true,
			LastLogTerm: logTerm, LastLogIndex: math.MaxUint32}, &resp)
	return resp.Granted, err
}

// StoreHalfAVote does the first of the two writes with which Raft stores a vote.
func StoreHalfAVote(c *Coordinator, term uint64) error {
	return c.store.SetUint64([]byte(raftstore.VoteTermKey), term)
}

// GiveWay lets the leader hand the lead to one voter, as if it had found that it is starved.
func GiveWay(leader *Coordinator, to string) {
	leader.giveWay(health.LeaderVerdict{Cause: cluster.Starved, To: []string{to},
		Within: time.Second})
}

// GiveHeadStart is the first half of a hand-over of the lead.
func GiveHeadStart(leader, to *Coordinator) { leader.raft().GiveHeadStart(to.serverID()) }

// HasYielded reports whether a leader has asked a successor to stand for election.
func HasYielded(leader *Coordinator) bool { return leader.yielded.Load() != nil }

// HoldsFailover returns a function that looks at a failover to the leader's own host, as a step of
// the leader does. That function reports whether the failover has to wait.
func HoldsFailover(leader *Coordinator) func() bool {
	l := &leadership{c: leader}
	return func() bool { return l.offersLead(cluster.View{}, []cluster.Command{cluster.Begin{}}) }
}

// InTouch reports whether a voter has heard from a leader lately.
func InTouch(c *Coordinator) bool { return c.inTouch() }

// WriteLeaseLimit lets a leader commit a limit on leases.
func WriteLeaseLimit(c *Coordinator, limit time.Duration) error {
	return c.apply(leaseEntry(c.raft().Term(), limit))
}
