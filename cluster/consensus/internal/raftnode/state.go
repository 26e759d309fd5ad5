package raftnode

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster/consensus/internal/raftnode/raftstore"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
)

// Server is an entry in Raft's list of voters.
type Server struct {
	ID      serverid.ID
	Address serverid.Address
	Votes   bool // false: it only gets the log
}

func serversOf(conf raft.Configuration) (list []Server) {
	for _, s := range conf.Servers {
		list = append(list,
			Server{serverid.ID(s.ID), serverid.Address(s.Address), s.Suffrage == raft.Voter})
	}
	return list
}

func configurationOf(list []Server) (conf raft.Configuration) {
	for _, s := range list {
		suffrage := raft.Nonvoter
		if s.Votes {
			suffrage = raft.Voter
		}
		conf.Servers = append(conf.Servers, raft.Server{Suffrage: suffrage,
			ID: raft.ServerID(s.ID), Address: raft.ServerAddress(s.Address)})
	}
	return conf
}

// Servers returns the latest list of voters in the log, whether it is committed or not.
func (n *Node) Servers() []Server {
	// GetConfiguration reads memory, and cannot fail.
	return serversOf(n.raft().GetConfiguration().Configuration())
}

// IsAlone reports whether the log lists this voter, and no other server.
func (n *Node) IsAlone() bool {
	list := n.Servers()
	return len(list) == 1 && list[0].Votes && list[0].ID == n.env.ServerID()
}

// State returns Raft's name for the state: Follower, Candidate, Leader or Shutdown.
func (n *Node) State() string { return n.raft().State().String() }

// IsLeader reports whether Raft considers this voter the leader.
func (n *Node) IsLeader() bool { return n.raft().State() == raft.Leader }

// LeaderCh delivers true when this voter becomes the leader, and false when it steps down. Each
// Start makes a new channel.
func (n *Node) LeaderCh() <-chan bool { return n.raft().LeaderCh() }

// Leader returns the leader, or empty values if Raft knows none.
func (n *Node) Leader() (serverid.Address, serverid.ID) {
	a, id := n.raft().LeaderWithID()
	return serverid.Address(a), serverid.ID(id)
}

// Term returns the present term.
func (n *Node) Term() uint64 { return n.raft().CurrentTerm() }

// LastIndex returns the last entry of the log or of the snapshot. It is 0 without state.
func (n *Node) LastIndex() uint64 { return n.raft().LastIndex() }

// CommitIndex returns the last entry that this voter knows to be committed.
func (n *Node) CommitIndex() uint64 { return n.raft().CommitIndex() }

// AppliedIndex returns the last entry that Raft has passed on to the state machine.
func (n *Node) AppliedIndex() uint64 { return n.raft().AppliedIndex() }

// LastContact returns when Raft's main loop last heard from a leader.
func (n *Node) LastContact() time.Time { return n.raft().LastContact() }

// HeardWithin reports whether a leader was heard in the last d, even if the main loop was busy.
func (n *Node) HeardWithin(d time.Duration) bool {
	return time.Since(n.LastContact()) < d || n.inbox.answeredWithin(d)
}

// Reachable reports whether a server has answered this leader lately. Raft sends a heartbeat only
// when the last one is answered, so the answers of a far server are a round trip apart.
func (n *Node) Reachable(id serverid.ID) bool {
	return time.Since(n.sender.lastReached(id)) < n.env.Stretch(n.config.Heartbeat)+n.RoundTrip(id)
}

// AnsweredSince reports whether a server has answered this leader since a time.
func (n *Node) AnsweredSince(id serverid.ID, t time.Time) bool {
	return n.sender.lastReached(id).After(t)
}

// HasStored reports whether a server has confirmed this leader's log up to an entry.
func (n *Node) HasStored(id serverid.ID, entry raftstore.Position) bool {
	t := n.sender
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stored[id].Term == entry.Term && t.stored[id].Index >= entry.Index
}

// Breaks returns how often this voter's requests to a server have begun to fail.
func (n *Node) Breaks(id serverid.ID) int {
	n.sender.mu.Lock()
	defer n.sender.mu.Unlock()
	return n.sender.links[id].breaks
}

// RoundTrip returns how long a server usually takes to answer a heartbeat of this leader.
func (n *Node) RoundTrip(id serverid.ID) time.Duration {
	n.sender.mu.Lock()
	defer n.sender.mu.Unlock()
	return n.sender.links[id].beats.Median()
}
