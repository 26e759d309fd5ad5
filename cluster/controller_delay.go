package cluster

import (
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/clock/sched"
)

// A Controller waits longer for a starved node, and may grant it a longer lease. Delays decide only
// how long things take. A lease is safe at any length, as long as the coordinator waits for its
// end, and so does every coordinator that takes over.

// UseDelays tells the controller how to find the scheduling delay of an exchange with a node: the
// longest of the node's own and of all processes that the coordinator needs for an answer.
func (c *Controller) UseDelays(delay func(NodeID) time.Duration) { c.delays = delay }

// patience returns how long a node counts as alive after its last sign of life.
func (c *Controller) patience(id NodeID) time.Duration {
	return sched.Stretch(c.opts.drifted(c.fitted(id)), c.delays(id))
}

// refuseTwin returns why another process may not announce itself under the ID of a node that counts
// as alive. If only a delay makes it count, the process must not give up: it may be the node's
// successor, and cannot know how long this controller waits.
func (c *Controller) refuseTwin(id NodeID, now time.Duration) error {
	if now >= c.nodes[id].last+c.opts.wait() {
		return fmt.Errorf("%w: the last process under the ID %q may only be slow",
			ErrUnavailable, id)
	}
	return fmt.Errorf("%w: another process under the ID %q sends heartbeats, or did a moment ago",
		ErrAlive, id)
}

// grace returns how long a failover of the group waits for its members.
func (c *Controller) grace(g Group) time.Duration {
	d := c.opts.Grace
	for _, m := range g.InSync() {
		d = sched.Stretch(d, c.delays(m.Node))
	}
	return d
}

// stretches reports whether any wait of the controller may be stretched.
func (c *Controller) stretches(v View) bool {
	for id := range v.Nodes {
		if c.delays(id) > 0 {
			return true
		}
	}
	return false
}

// Hear notes the arrival of a heartbeat that Beat will get later. So a node is not blamed for the
// time that the coordinator takes to answer.
func (c *Controller) Hear(v View, b Beat, now time.Duration) {
	c.observe(v, now)
	n, err := c.identify(v, b, now)
	if err != nil || n.gone {
		return
	}
	n.last, n.renewal = now, b.Renewal
	if g := v.Groups[b.Group]; b.asksFor(g) && b.Seq >= n.released {
		c.groups[g.ID].asked = now
	}
}

// asksFor reports whether the heartbeat asks for the lease of a group, and is its primary's.
func (b Beat) asksFor(g Group) bool {
	return b.WantLease && !g.ID.IsZero() && g.Primary == b.Node && g.Epoch == b.Epoch &&
		g.Opener == b.Incarnation
}

// MaxStretchedLease is the most to which delays stretch a lease.
const MaxStretchedLease = sched.MaxWait

// leaseFor returns how long a node's lease has to last. It counts from one question, and must hold
// until the answer to the next has arrived.
func (c *Controller) leaseFor(id NodeID) time.Duration {
	return sched.Stretch(c.fitted(id), c.delays(id))
}

// MaxFittedLease is the most to which slow renewals lengthen a lease.
const MaxFittedLease = 4 * time.Second

// fitted returns the length of a lease that lasts for four of a node's renewals. They are slow if
// the voters are far apart, or if most of their disks are slow.
func (c *Controller) fitted(id NodeID) time.Duration {
	if n := c.nodes[id]; n != nil {
		return max(c.opts.Lease, 4*min(n.renewal, MaxFittedLease/4))
	}
	return c.opts.Lease
}

// LeaseNeeded returns the length of the longest lease that a primary needs now.
func (c *Controller) LeaseNeeded(v View) time.Duration {
	need := c.opts.Lease
	for _, g := range v.Groups {
		if n := c.nodes[g.Primary.Node]; n == nil || !n.gone {
			need = max(need, c.leaseFor(g.Primary.Node))
		}
	}
	return need
}

// AllowLease lets Beat grant leases of up to that length. Without it, none is longer than
// Options.Lease. The coordinator must first make sure that every successor learns of the length.
func (c *Controller) AllowLease(longest time.Duration) { c.longest = longest }

// Within reports whether every lease that may still be held is over as soon as one of the given
// length that is granted now.
func (c *Controller) Within(length, now time.Duration) bool {
	for id := range c.groups {
		if c.leaseEnd(id) > now+c.opts.drifted(length) {
			return false
		}
	}
	return true
}

// Inherit tells a new controller about the leases of earlier coordinators. None was asked for after
// the moment last, and none lasts longer than longest or Options.Lease. Call it before all else.
//
// Only messages with Beat.Answered can end those leases early. The coordinator must not pass one
// heartbeat to Beat of two controllers.
func (c *Controller) Inherit(last, longest time.Duration) {
	end := last + c.opts.drifted(max(longest, c.opts.Lease))
	for _, r := range c.groups {
		r.lease = leaseRecord{held: true, end: end, inherited: end}
	}
}

// Suspect tells a new controller that a host has been silent since an earlier moment. Its nodes
// then count as last heard at that moment, but get a third of a lease to get in touch. That lease
// is as long as they would get now.
func (c *Controller) Suspect(v View, host string, since, now time.Duration) {
	heard := func(id NodeID) time.Duration {
		return min(max(since, now+c.leaseFor(id)/3-c.patience(id)), now)
	}
	for id, n := range c.nodes {
		if id.Host() == host {
			n.last = heard(id)
		}
	}
	for id, r := range c.groups {
		if primary := v.Groups[id].Primary.Node; primary.Host() == host {
			r.asked = heard(primary)
		}
	}
}
