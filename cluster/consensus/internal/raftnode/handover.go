package raftnode

import (
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
)

// HandOver hands Raft's leadership to another voter, if this voter leads. Call it before Close.
// Without it, the others notice only by the leader's silence, and primaries get no leases in the
// meantime.
//
// HandOver asks one voter after the other to stand for election, until one is elected. A voter that
// lacks the last entry is not elected. This voter stays until then, because its vote may be needed,
// but not for long. After that it leaves the election to the others.
//
// Raft's own LeadershipTransfer is not used. It picks one voter, which may be gone, and asks it in
// a loop without a pause until that voter is known to have the whole log.
func (n *Node) HandOver() {
	if !n.IsLeader() {
		return
	}
	elected := make(chan raft.Observation, 16)
	o := raft.NewObserver(elected, false, func(o *raft.Observation) bool {
		l, ok := o.Data.(raft.LeaderObservation)
		return ok && l.LeaderID != "" && serverid.ID(l.LeaderID).Node() != n.config.NodeID
	})
	n.raft().RegisterObserver(o)
	defer n.raft().DeregisterObserver(o)
	timer := stoppedTimer()
	defer timer.Stop()
	for _, s := range n.successors() {
		if !n.AskToLead(s) {
			continue
		}
		timer.Reset(n.env.Stretch(n.config.Heartbeat / 4))
		select {
		case <-elected:
			return
		case <-timer.C:
		}
	}
}

// AskToLead asks another voter to stand for election at once, and reports whether it has answered.
// That ends this leader's term. It needs nothing of Raft's main loop, which may wait for the disk.
func (n *Node) AskToLead(s Server) bool {
	me := raft.ServerID(n.env.ServerID())
	if raft.ServerID(s.ID) == me || !s.Votes {
		return false
	}
	head := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(me),
		Addr: n.network.EncodePeer(me, n.network.LocalAddr())}
	err := n.network.TimeoutNow(raft.ServerID(s.ID), raft.ServerAddress(s.Address),
		&raft.TimeoutNowRequest{RPCHeader: head}, &raft.TimeoutNowResponse{})
	if err != nil {
		n.config.Logger.Debug("a voter cannot be asked to lead", "voter", s.ID, "error", err)
	}
	return err == nil
}

// successors returns the voters, with those last that have not answered lately: they may hang.
func (n *Node) successors() []Server {
	var up, silent []Server
	for _, s := range n.Servers() {
		if n.Reachable(s.ID) {
			up = append(up, s)
		} else {
			silent = append(silent, s)
		}
	}
	return append(up, silent...)
}

// stoppedTimer returns a timer that waits for Reset.
func stoppedTimer() *time.Timer {
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}
