package consensus

import (
	"errors"

	"github.com/hessonite/kv/cluster/consensus/internal/membership"
)

// A coordinator's condition is one value, a membership.Life. Only notice changes it, by the table
// of that package. Everything else reads it: by life if a moment's delay does no harm, and by
// review, which first looks at the log and at what the others have said.

// life returns the coordinator's condition as it was last found. It does not wait.
func (c *Coordinator) life() membership.Life {
	if l := c.condition.Load(); l != nil {
		return *l
	}
	return membership.Life{}
}

// notice applies an event. It takes no lock, so the store and Raft may call it at any point.
func (c *Coordinator) notice(e membership.Event, finding error) (before, after membership.Life) {
	for {
		old := c.condition.Load()
		before = (membership.Life{})
		if old != nil {
			before = *old
		}
		after = before.After(e, finding)
		if after.State == before.State && finding == nil {
			return before, after
		}
		if c.condition.CompareAndSwap(old, new(after)) {
			c.react(before.State, after)
			return before, after
		}
	}
}

// react wakes the goroutines that a change concerns.
func (c *Coordinator) react(before membership.State, now membership.Life) {
	if now.State != before {
		c.changed.Notify()
	}
	if l := c.leading.Load(); l != nil && now.May() != before.May() {
		l.look()
	}
}

// followLife logs each fault as it begins. Once the voter has stopped, it shuts Raft down: the
// voter must not lead then. The others notice its absence as if it had died. The process goes on.
func (c *Coordinator) followLife() {
	var told membership.State
	for {
		changed, now := c.changed.Wait(), c.life()
		if now.Seat != told.Seat {
			c.tellSeat(now)
		}
		if now.Standing != told.Standing {
			c.tellStanding(told.Standing, now)
		}
		if now.Seat.Stopped() && !told.Seat.Stopped() {
			c.retire(now.Seat)
		}
		told = now.State
		select {
		case <-changed:
		case <-c.ctx.Done():
			return
		}
	}
}

func (c *Coordinator) tellSeat(l membership.Life) {
	switch l.Seat {
	case membership.PutBack, membership.Mending: // whoever finds that out logs it
	case membership.Removed, membership.Replaced:
		c.log.Warn("this voter was removed, and does not vote", "id", c.opts.ID, "error", l.SeatErr)
	case membership.DiskFailed, membership.Outdated, membership.Diverged:
		c.log.Error("this voter has stopped", "dir", c.opts.Dir, "error", l.SeatErr)
	default:
		if l.SeatErr != nil {
			c.log.Warn("this voter does not vote", "error", l.SeatErr)
		}
	}
}

func (c *Coordinator) tellStanding(before membership.Standing, l membership.Life) {
	switch {
	case !l.Standing.Row().May.Has(membership.Forward):
		c.log.Warn("this host doubts its cluster, and serves nothing", "error", l.StandingErr)
	case !before.Row().May.Has(membership.Forward):
		c.log.Info("this host no longer doubts its cluster")
	}
}

func (c *Coordinator) retire(seat membership.Seat) {
	if seat == membership.DiskFailed {
		c.remove()
	}
	if err := c.raft().Retire(); err != nil {
		c.log.Error("cannot end Raft", "error", err)
	}
}

// halt notes why the fsm applies no more entries.
func (c *Coordinator) halt(err error) {
	if errors.Is(err, ErrDiverged) {
		c.notice(membership.Contradicted, err)
	} else {
		c.notice(membership.UnreadableEntry, err)
	}
}

// stopped reports whether this voter has stopped for as long as the process runs.
func (c *Coordinator) stopped() bool { return c.life().Seat.Stopped() }

// halted returns why this voter's view can no longer be trusted, or nil.
func (c *Coordinator) halted() error {
	if l := c.life(); l.Seat.Stopped() && l.Seat != membership.DiskFailed {
		return l.SeatErr
	}
	return nil
}

// lacks returns why this host lacks a right, or nil. It is cheap while the host has the right.
func (c *Coordinator) lacks(r membership.Rights) error {
	if c.life().May().Has(r) {
		return nil
	}
	return c.review().Lacks(r)
}

// Refusal returns why the nodes of this coordinator must take no request, or nil. The error matches
// ErrOtherCluster if this host has reason to doubt its cluster, ErrNoState if all voters have lost
// their logs, and cluster.ErrInvalid if its peers have another cluster's name. Refusal does not
// wait. Package kvhost calls it for the requests that its nodes do not answer under a lease.
func (c *Coordinator) Refusal() error { return c.lacks(membership.Forward) }
