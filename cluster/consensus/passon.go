package consensus

import (
	"time"

	"github.com/hashicorp/raft"
)

// passOn hands Raft's leadership to another voter, if this voter leads and is about to close.
// Without it, the others notice only by the leader's silence, and primaries get no leases in the
// meantime.
//
// passOn asks one voter after the other to stand for election, until one is elected. A voter that
// lacks the last entry is not elected. This voter stays until then, because its vote may be needed,
// but not for long. After that it leaves the election to the others.
//
// Raft's own LeadershipTransfer is not used. It picks one voter, which may be gone, and asks it in
// a loop without a pause until that voter is known to have the whole log.
func (c *Coordinator) passOn() {
	if c.raft() == nil || c.raft().State() != raft.Leader {
		return
	}
	elected := make(chan raft.Observation, 16)
	o := raft.NewObserver(elected, false, func(o *raft.Observation) bool {
		l, ok := o.Data.(raft.LeaderObservation)
		return ok && l.LeaderID != "" && nodeOf(l.LeaderID) != c.opts.ID
	})
	c.raft().RegisterObserver(o)
	defer c.raft().DeregisterObserver(o)
	patience := stoppedTimer()
	defer patience.Stop()
	me := c.seat()
	head := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(me), Addr: c.network.EncodePeer(me, c.network.LocalAddr())}
	for _, s := range c.successors() {
		if s.ID == me || s.Suffrage != raft.Voter {
			continue
		}
		if err := c.network.TimeoutNow(s.ID, s.Address, &raft.TimeoutNowRequest{RPCHeader: head}, &raft.TimeoutNowResponse{}); err != nil {
			c.log.Debug("a voter cannot be asked to lead", "voter", s.ID, "error", err)
			continue
		}
		patience.Reset(c.stretch(c.opts.Timing.Heartbeat / 4))
		select {
		case <-elected:
			return
		case <-patience.C:
		}
	}
}

// successors returns the voters, with those last that have not answered lately: they may hang.
func (c *Coordinator) successors() []raft.Server {
	var up, silent []raft.Server
	for _, s := range c.servers() {
		if time.Since(c.courier.lastReached(s.ID)) < c.stretch(c.opts.Timing.Heartbeat) {
			up = append(up, s)
		} else {
			silent = append(silent, s)
		}
	}
	return append(up, silent...)
}
