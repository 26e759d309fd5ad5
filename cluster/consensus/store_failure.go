package consensus

import (
	"time"

	"github.com/hessonite/kv/cluster/consensus/internal/membership"
	"github.com/hessonite/kv/internal/clock/sched"
)

// What a voter writes to disk is a promise: whom it voted for, and which part of the log it has. If
// a write fails, nobody knows what the disk holds, and a repeated flush may succeed without having
// written anything. So the first failed write ends the voter. Others hear nothing from it any more,
// not even what it was about to send, and Raft is shut down. The process and the node go on, with a
// coordinator that is no voter. After a restart the voter continues with what the disk holds, which
// is all that it promised to anybody.

// loseDisk ends this voter because its disk has failed.
func (c *Coordinator) loseDisk(err error) {
	c.layer.Silence()
	c.notice(membership.WriteFailed, err)
}

// diskFault returns ErrDisk once this voter's disk has failed. From then on this coordinator is no
// voter.
func (c *Coordinator) diskFault() error {
	if l := c.life(); l.Seat == membership.DiskFailed {
		return l.SeatErr
	}
	return nil
}

// onlyVoterLost returns that error if no other voter exists that could decide.
func (c *Coordinator) onlyVoterLost() error {
	err := c.diskFault()
	if err == nil {
		return nil
	}
	for _, p := range c.known() {
		if p.ID != c.opts.ID {
			return nil
		}
	}
	return err
}

// A disk may hang, so that a write neither fails nor ends. Raft's main loop then waits for it, but
// its heartbeats come from other goroutines: the others would go on following a leader that decides
// nothing, and a follower would go on showing its old view. So a voter whose write takes too long
// counts as silent until the write ends. It sends nothing to other voters, answers as if it did not
// lead, and watches the view of another voter. Raft bears lost messages at any time.

// stalls reports whether a write to this voter's log has taken too long, and goes on.
func (c *Coordinator) stalls() bool {
	if c.store == nil {
		return false
	}
	began, writes := c.store.WritingSince()
	return writes &&
		time.Since(began) >= sched.Stretch(2*c.opts.Timing.Heartbeat, c.Delays().Own)
}

// leads returns the state of this voter's leadership, or nil if it does not lead, or cannot.
func (c *Coordinator) leads() *leadership {
	if c.stalls() || c.hasYielded() {
		return nil
	}
	return c.leading.Load()
}
