package cluster

import (
	"slices"
	"time"

	"github.com/hessonite/kv/internal/feature"
)

// Never is returned by Step when it waits only for events.
const Never = time.Duration(1<<63 - 1)

// Step compares the view with what the controller knows. It returns the commands to propose now,
// and the latest time, on the caller's clock, at which to call Step again. The caller also calls it
// after each heartbeat, each release and each change of the view.
//
// The caller can ignore a command that is refused, as stale or otherwise: the next call decides
// anew. Step returns each command again until the view shows its effect, at most once per call.
// Below feature level 11 its only command raises the level to that, and Beat grants no lease.
func (c *Controller) Step(v View, now time.Duration) (propose []Command, next time.Duration) {
	c.observe(v, now)
	if v.Level < feature.Floor {
		return []Command{SetLevel{Level: feature.Floor}}, now + c.opts.Lease
	}
	next = Never
	for _, id := range v.GroupIDs() {
		cmd, again := c.stepGroup(v, v.Groups[id], now)
		if cmd != nil {
			propose = append(propose, cmd)
		}
		next = min(next, again)
	}
	if next != Never && c.stretches(v) { // the delay may end, and the wait with it
		next = min(next, now+c.opts.Lease/2)
	}
	return propose, next
}

func (c *Controller) stepGroup(v View, g Group, now time.Duration) (Command, time.Duration) {
	if g.Transition.Disputed() {
		return nil, Never
	}
	if g.Transition.Kind == Failover {
		return c.finish(v, g, now)
	}
	to, due := c.begins(v, g, now)
	if due > now {
		return nil, due
	}
	return Begin{On: g.On(), Kind: Failover, ID: TransitionID(c.newID()), To: to}, Never
}

// begins returns when to begin a failover of the group if nothing more is heard, and which node is
// preferred. It returns Never if the controller has no reason to begin one.
func (c *Controller) begins(v View, g Group, now time.Duration) (NodeID, time.Duration) {
	r := c.groups[g.ID]
	if v.Nodes[g.Primary.Node].Incarnation != g.Opener && !g.Primary.IsZero() {
		// The primary came back with its data. No incarnation serves in an epoch that it did not
		// open. So without a failover the group would wait for ever, whether automatic failover is
		// on or not.
		return g.Primary.Node, now
	}
	if !c.opts.AutoFailover || !c.heir(g, now) {
		return "", Never
	}
	if g.Transition.Kind == HandOver && c.alive(g.Primary.Node, now) {
		// It has released its lease, and will promote or cancel.
		return "", c.nodes[g.Primary.Node].last + c.patience(g.Primary.Node)
	}
	if g.Primary.IsZero() || c.resigns(g, now) {
		return "", now
	}
	due := c.leaseEnd(g.ID)
	if n := c.nodes[g.Primary.Node]; !n.gone && !(r.gaveBack && !r.lease.held) {
		due = max(due, r.asked+c.patience(g.Primary.Node))
	}
	return "", max(due, now)
}

// heir reports whether a member in sync other than the primary is alive. Without one, a failover
// could only end with the old primary, which gains nothing from it.
func (c *Controller) heir(g Group, now time.Duration) bool {
	for _, m := range g.InSync() {
		if m != g.Primary && c.alive(m.Node, now) {
			return true
		}
	}
	return false
}

// resigns reports whether the primary asks to be replaced, and a member in sync would do better.
func (c *Controller) resigns(g Group, now time.Duration) bool {
	own := g.healthOf(g.Primary)
	return own.Declines && slices.ContainsFunc(g.InSync(), func(m MemberID) bool {
		return g.healthOf(m).Trouble < own.Trouble && c.alive(m.Node, now)
	})
}

// finish ends an open failover once the old lease is over and the members have had time to answer.
// While no member answers, the failover stays open: there is no member to promote.
func (c *Controller) finish(v View, g Group, now time.Duration) (Command, time.Duration) {
	r := c.groups[g.ID]
	over := max(r.begun, c.leaseEnd(g.ID))
	if now < over {
		return nil, over
	}
	sealed, patience := c.sealed(g, r, now)
	deadline := min(over+c.grace(g), patience)
	if to, ok := g.Member(g.Transition.To); ok && !to.InSync {
		// Only an operator's force can promote the member that was named. Leave the operator time
		// for that before another member is promoted.
		deadline = over + c.opts.Lease + c.grace(g)
	}
	if len(sealed) == 0 {
		return nil, Never
	}
	if now < deadline {
		return nil, deadline
	}
	best, inSync := c.successors(v, g, sealed)
	return Promote{
		On:      g.On(),
		ID:      g.Transition.ID,
		Primary: best.MemberID,
		Reign:   c.nextReign(g, best),
		First:   max(best.Next, best.LSN+1, g.First+1),
		InSync:  inSync,
	}, Never
}

// nextReign returns the ID of the term in which the member leads. A member that was forced may
// have died before its history had that term. The next term then stands for the forced one.
func (c *Controller) nextReign(g Group, m sealedMember) ReignID {
	if began := m.Next > g.First; !began && !g.Reign.Unforced() && len(g.InSync()) == 1 {
		return ReignID(c.newID())
	}
	return ReignID(c.newID().marked(unforcedMark))
}
