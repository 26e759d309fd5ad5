package cluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/internal/feature"
)

// Controller is the part of a coordinator that knows which nodes are alive. It answers heartbeats
// with leases, refuses commands that must not be applied to live nodes, and carries out failovers.
// It is for authors of coordinators.
//
// A Controller is level-triggered. It stores only what it heard and when, and compares that with
// the view that it is given. So it does not matter which views it has missed.
//
// A Controller has no clock, no goroutine and no lock. The caller passes each method the current
// time on a clock that never goes back (package internal/clock) and its latest view, and calls one
// method at a time. The caller must know that this view was the current one at some moment after
// the call that it is serving arrived.
//
// What a Controller heard is not replicated. A coordinator that takes over creates a new one, which
// counts every node of the view as alive, and every lease as granted at that moment, unless the
// coordinator knows better (Inherit).
type Controller struct {
	opts   Options
	newID  func() ID
	nodes  map[NodeID]*nodeRecord
	groups map[GroupID]*groupRecord
	seen   uint64 // version of the view with which the records were last compared

	delays  func(NodeID) time.Duration // see UseDelays
	longest time.Duration              // see AllowLease
}

// nodeRecord is what the controller heard from one incarnation.
type nodeRecord struct {
	member      MemberID
	incarnation Incarnation
	last        time.Duration // last heartbeat, or when first seen in a view
	gone        bool          // it has said that it is closing
	granted     uint64        // Seq of the latest heartbeat that was granted a lease
	released    uint64        // Seq of the latest release
	answered    uint64        // Seq of the first grant that it is known to have received
	renewal     time.Duration // Beat.Renewal of its last heartbeat
	knows       uint32        // highest feature level that it reported to know
}

// groupRecord is what the controller granted to a group and heard from its members.
type groupRecord struct {
	lease      leaseRecord
	epoch      Epoch
	asked      time.Duration // last request for a lease, or when the epoch was first seen
	gaveBack   bool          // the primary has released its lease since it last asked for one
	transition TransitionID  // the transition to which seals belongs
	begun      time.Duration // when the transition was first seen
	seals      map[MemberID]Seal
	reset      time.Duration // until then, the last copy may not be reset
}

// NewController returns a controller for a coordinator that starts, or takes over, with the view v
// at the time now. The options must be valid.
func NewController(o Options, v View, now time.Duration) *Controller {
	c := &Controller{
		opts:   o.withDefaults(),
		newID:  NewID,
		nodes:  map[NodeID]*nodeRecord{},
		groups: map[GroupID]*groupRecord{},
		delays: func(NodeID) time.Duration { return 0 },
	}
	c.observe(v, now)
	for _, r := range c.groups {
		r.lease = leaseRecord{held: true, end: now + c.opts.wait()}
	}
	return c
}

// Lease returns how long a lease lasts.
func (c *Controller) Lease() time.Duration { return c.opts.Lease }

// observe brings the records in line with the view. It drops what belongs to another incarnation,
// epoch or transition.
func (c *Controller) observe(v View, now time.Duration) {
	if c.seen == v.Version {
		return
	}
	c.seen = v.Version
	for id := range c.nodes {
		if _, ok := v.Nodes[id]; !ok {
			delete(c.nodes, id)
		}
	}
	for id, n := range v.Nodes {
		r := c.nodes[id]
		if r == nil || r.incarnation != n.Incarnation {
			r = &nodeRecord{incarnation: n.Incarnation, last: now}
			c.nodes[id] = r
		}
		if r.member != n.MemberID() {
			r.member = n.MemberID()
			c.unseal(id)
		}
	}
	for id := range c.groups {
		if _, ok := v.Groups[id]; !ok {
			delete(c.groups, id)
		}
	}
	for id, g := range v.Groups {
		r := c.groups[id]
		if r == nil {
			r = &groupRecord{}
			c.groups[id] = r
		}
		if r.epoch != g.Epoch {
			r.epoch = g.Epoch
			r.asked = now
			r.gaveBack = false
		}
		if r.transition != g.Transition.ID {
			r.transition = g.Transition.ID
			r.begun = now
			r.seals = nil
		}
	}
}

// unseal drops the seals of a node that is closing, or came back in another incarnation or with other
// data: it is not the one that sealed itself.
func (c *Controller) unseal(id NodeID) {
	for _, r := range c.groups {
		for m := range r.seals {
			if m.Node == id {
				delete(r.seals, m)
			}
		}
	}
}

// alive reports whether a node counts as alive: it was heard recently, and has not said that it is
// closing.
func (c *Controller) alive(id NodeID, now time.Duration) bool {
	r := c.nodes[id]
	return r != nil && !r.gone && now < r.last+c.patience(id)
}

// LeaseEnd returns when the last lease of the group is certainly over, on the clock that the caller
// uses. It returns zero if the lease was released, or if there never was one.
func (c *Controller) LeaseEnd(id GroupID) time.Duration { return c.leaseEnd(id) }

func (c *Controller) leaseEnd(id GroupID) time.Duration {
	r := c.groups[id]
	if r == nil || !r.lease.held {
		return 0
	}
	return r.lease.end
}

// Beat handles a heartbeat, as Keeper.Beat specifies. The coordinator must be sure that v was the
// current view at some moment after the heartbeat arrived. A view that is older than the decisions
// of another coordinator must not grant a lease.
func (c *Controller) Beat(v View, b Beat, now time.Duration) (Grant, error) {
	c.observe(v, now)
	n, err := c.identify(v, b, now)
	if err != nil {
		return Grant{}, err
	}
	if n.gone {
		return Grant{}, fmt.Errorf("%w: node %q has reported that it is closing", ErrRefused, b.Node.Node)
	}
	n.last, n.renewal = now, b.Renewal
	g, ok := v.Groups[b.Group]
	if !ok {
		return Grant{}, nil
	}
	r := c.groups[g.ID]
	if s := b.Sealed; !s.Transition.IsZero() && s.Transition == r.transition {
		if m, ok := g.Member(b.Node.Node); ok && m.MemberID == b.Node {
			if r.seals == nil {
				r.seals = map[MemberID]Seal{}
			}
			r.seals[b.Node] = s
		}
	}
	// No lease is granted during a transition, so no grant can be newer than a heartbeat that names
	// it. Such a heartbeat therefore shortens the leases of earlier coordinators too.
	named := b.Sealed.Transition == g.Transition.ID || b.Transition == g.Transition.ID
	if g.Transition.Kind != NoTransition && named && b.Unstretched && r.lease.heldBy(g, b) {
		r.lease.endBy(c.promisedEnd(now), true)
	}
	if !b.asksFor(g) || v.Level < feature.Floor {
		return Grant{}, nil
	}
	if b.Seq < n.released {
		// A release overtook the heartbeat. The node no longer counts on the answer, and would not
		// release the lease.
		return Grant{}, nil
	}
	r.asked, r.gaveBack = now, false
	if g.Transition.Kind != NoTransition {
		return Grant{}, nil
	}
	length := min(c.leaseFor(b.Node.Node), max(c.longest, c.opts.Lease))
	current := n.postdates(b)
	if b.Unstretched && b.Seq > n.granted && r.lease.grantedTo(b) {
		r.lease.endBy(c.promisedEnd(now), current)
	}
	r.lease.grant(b, now+c.opts.drifted(length))
	n.granted = max(n.granted, b.Seq)
	return Grant{Epoch: g.Epoch, For: length, SendEarly: c.opts.AutoFailover}, nil
}

// promisedEnd returns when the lease of a heartbeat with Beat.Unstretched is over. A node of v0.6
// goes by its own Options.Lease, which is also the controller's.
func (c *Controller) promisedEnd(now time.Duration) time.Duration {
	return now + c.opts.drifted(max(c.opts.Lease, MaxUnstretched))
}

// Release handles the release of a lease, or the message that a node is closing, as Keeper.Release
// specifies.
func (c *Controller) Release(v View, b Beat, now time.Duration) error {
	c.observe(v, now)
	n, err := c.identify(v, b, now)
	if err != nil {
		return err
	}
	if b.Group.IsZero() {
		n.gone = true
		c.unseal(b.Node.Node)
		for id, r := range c.groups {
			if r.lease.heldBy(v.Groups[id], b) {
				r.lease.forget(true)
			}
		}
		return nil
	}
	r := c.groups[b.Group]
	if r == nil || b.Seq < n.granted {
		return nil // in the second case the node has asked for the lease again since, and holds it
	}
	n.released = max(n.released, b.Seq)
	g := v.Groups[b.Group]
	if g.Primary == b.Node && g.Epoch == b.Epoch {
		r.gaveBack = true
	}
	// End only a lease that this coordinator granted. For a lease from another coordinator it
	// cannot tell whether that was granted before this release. And a release that arrives after a
	// grant for a later epoch does not concern that grant.
	if r.lease.grantedTo(b) {
		r.lease.forget(n.postdates(b) || now >= r.lease.inherited)
	}
	return nil
}

// identify returns the record of the sender. It refuses heartbeats from any other incarnation or
// store than those in the view.
func (c *Controller) identify(v View, b Beat, now time.Duration) (*nodeRecord, error) {
	known, ok := v.Nodes[b.Node.Node]
	switch {
	case !ok:
		return nil, fmt.Errorf("%w: %q has not announced itself", ErrUnknownNode, b.Node.Node)
	case known.Incarnation != b.Incarnation && c.alive(known.ID, now):
		return nil, fmt.Errorf("%w: another process under the ID %q sends heartbeats", ErrAlive, known.ID)
	case known.Incarnation != b.Incarnation:
		return nil, fmt.Errorf("%w: this incarnation of %q has not announced itself", ErrUnknownNode, known.ID)
	case known.Store != b.Node.Store:
		return nil, fmt.Errorf("%w: %q announced the store %s, not %s", ErrUnknownNode, known.ID, known.Store, b.Node.Store)
	}
	return c.nodes[known.ID], nil
}

// Permit decides whether a command may turn the view v into next. Apply checks the rules of the
// view, Permit checks those about live nodes. The coordinator calls it for every command that would
// change the view, when it decides the command or shortly before. Errors match ErrAlive,
// ErrFeatureLevel, ErrInvalid if the ID of a new node is not acceptable, or ErrUnavailable if a
// delay (UseDelays) leaves it open whether a node is alive.
func (c *Controller) Permit(v, next View, cmd Command, now time.Duration) error {
	c.observe(v, now)
	switch cmd := cmd.(type) {
	case ReleaseSlots, Split:
		return nil // the primary stopped serving them before it asked
	case SetLevel:
		if cmd.Level > MaxLevel {
			return fmt.Errorf("%w: this program knows level %d at most, not %d", ErrFeatureLevel, MaxLevel, cmd.Level)
		}
		return c.permitLevel(v, cmd.Level)
	case Announce:
		old, known := v.Nodes[cmd.Node.ID]
		if known && old.Incarnation != cmd.Node.Incarnation && c.alive(old.ID, now) {
			return c.refuseTwin(old.ID, now)
		} else if err := permitID(v, cmd.Node); !known && err != nil {
			return err
		}
	case Reset:
		if err := c.permitReset(v, cmd.Node, now); err != nil {
			return err
		}
	case Forget:
		if c.alive(cmd.Node.Node, now) {
			return fmt.Errorf("%w: %q sends heartbeats, or did a moment ago; close it first", ErrAlive, cmd.Node.Node)
		}
		// A stretched lease can outlast the wait for heartbeats.
		if g, _ := v.GroupOf(cmd.Node.Node); g.Primary == cmd.Node && now < c.leaseEnd(g.ID) {
			return fmt.Errorf("%w: the lease of %q is not over", ErrAlive, cmd.Node.Node)
		}
	case Begin:
		if cmd.Kind == HandOver && !c.alive(cmd.To, now) { // it would get no lease
			return fmt.Errorf("%w: the coordinator does not hear from %q", ErrRefused, cmd.To)
		}
	case Promote:
		if err := v.Groups[cmd.Group].Dispute(); err != nil && !cmd.Force {
			return fmt.Errorf("%w: %w", ErrRefused, err)
		}
		if r := c.nodes[cmd.Primary.Node]; !cmd.Force && r != nil && r.gone {
			return fmt.Errorf("%w: %s is closing", ErrRefused, cmd.Primary)
		}
		// In a hand-over the old primary releases its lease before it asks for this.
		if !cmd.Force && now < c.leaseEnd(cmd.Group) {
			return fmt.Errorf("%w: the old lease of group %s is not over", ErrAlive, cmd.Group)
		}
	}
	return c.permitLoss(v, next, now)
}

// permitReset decides whether a member may drop its data. Others that are in sync have a copy. If two
// members are reset at the same time, each of them may have relied on the other, so the last one has
// to be reset later, on purpose.
func (c *Controller) permitReset(v View, m MemberID, now time.Duration) error {
	g, ok := v.GroupOf(m.Node)
	if !ok {
		return nil
	}
	r, last := c.groups[g.ID], slices.Equal(g.InSync(), []MemberID{m})
	switch {
	case last && len(g.Members) > 1:
		return fmt.Errorf("%w: %s is the last member of group %s in sync; promote another by force first", ErrRefused, m, g.ID)
	case last && r != nil && now < r.reset:
		return fmt.Errorf("%w: another member of group %s was reset a moment ago, and %s has the last copy", ErrRefused, g.ID, m)
	case !last && r != nil && slices.Contains(g.InSync(), m):
		// A node that is refused asks again for a lease by itself, and for longer if a host is
		// starved.
		for id := range v.Nodes {
			r.reset = max(r.reset, now+3*c.patience(id))
		}
	}
	return nil
}

// Know records that a process knows all feature levels up to level, as Knower.Know specifies.
func (c *Controller) Know(v View, node NodeID, inc Incarnation, level uint32, now time.Duration) error {
	c.observe(v, now)
	r := c.nodes[node]
	if r == nil || r.incarnation != inc {
		return fmt.Errorf("%w: this incarnation of %q has not announced itself", ErrUnknownNode, node)
	}
	r.knows = level
	return nil
}

// permitLevel refuses a feature level that some node may not know: that node could not read what
// the others write from then on. Nodes do not report below the floor, since they do not run there.
func (c *Controller) permitLevel(v View, level uint32) error {
	if level <= feature.Floor {
		return nil
	}
	var lacking []NodeID
	for _, id := range v.NodeIDs() {
		if c.nodes[id].knows < level {
			lacking = append(lacking, id)
		}
	}
	if len(lacking) > 0 {
		return fmt.Errorf("%w: nodes %q have not said that they know level %d; upgrade them, forget those that are gone, and try again",
			ErrFeatureLevel, lacking, level)
	}
	return nil
}

// permitLoss refuses to free slots while the lease of the group that serves them may still be held.
// Otherwise another node could be given them too early.
func (c *Controller) permitLoss(v, next View, now time.Duration) error {
	for _, id := range v.GroupIDs() {
		if !v.Groups[id].Slots.Minus(next.Groups[id].Slots).IsEmpty() && now < c.leaseEnd(id) {
			return fmt.Errorf("%w: the lease of group %s has neither expired nor been released", ErrAlive, id)
		}
	}
	return nil
}

// sealed returns the members in sync that have sealed themselves for the open transition, with
// their seals, in the order of their node IDs. patience is until when it is worth waiting for
// others: a member may still answer unless it has been silent for a lease. It is zero if there is
// no such member.
//
// A member whose store hangs or has failed is not waited for, if one that has stayed up has
// answered. Otherwise its answer may be the only one to show that a disk was put back. A primary
// that declines is not waited for if two members that have stayed up have answered, and are well.
// The group can then go on without it.
func (c *Controller) sealed(g Group, r *groupRecord, now time.Duration) (out []sealedMember, patience time.Duration) {
	sound, well := false, map[string]bool{} // well has hosts, without the primary's
	for _, m := range g.InSync() {
		if s, ok := r.seals[m]; ok && !s.Restarted {
			sound = true
			if g.healthOf(m).Trouble == Well && m.Node.Host() != g.Primary.Node.Host() {
				well[m.Node.Host()] = true
			}
		}
	}
	needless := func(m MemberID) bool {
		h := g.healthOf(m)
		return sound && h.Trouble >= HungDisk ||
			m == g.Primary && h.Declines && h.Trouble != Well && len(well) > 1
	}
	for _, m := range g.InSync() {
		if s, ok := r.seals[m]; ok {
			out = append(out, sealedMember{m, s})
		} else if c.alive(m.Node, now) && !needless(m) {
			patience = max(patience, c.nodes[m.Node].last+c.patience(m.Node))
		}
	}
	return out, patience
}

type sealedMember struct {
	MemberID
	Seal
}

// before reports whether the store of s ends before that of t. It compares the epoch of the last
// record, then its LSN.
func (s sealedMember) before(t sealedMember) bool {
	return s.Last < t.Last || s.Last == t.Last && s.LSN < t.LSN
}

// choose returns the member to promote. list has at least one.
//
// The member that holds the most data wins. Among equals the order is: the member that the
// transition names, the old primary (then no other member has to change anything), the first in the
// list.
//
// An operator who named a member asked for that one. So only a member that holds more data, other
// than the old primary, is preferred to it. What only the old primary holds was never acknowledged,
// because the named member is in sync too.
func choose(g Group, list []sealedMember) sealedMember {
	rank := func(s sealedMember) int {
		switch {
		case s.Node == g.Transition.To:
			return 2
		case s.MemberID == g.Primary:
			return 1
		}
		return 0
	}
	better := func(s, t sealedMember) bool {
		if rank(s)+rank(t) == 3 { // the named member and the old primary
			return rank(s) > rank(t)
		}
		return t.before(s) || !s.before(t) && rank(s) > rank(t)
	}
	// Compare the old primary last, with the best of the others. Whether it ranks behind the named
	// member depends on whether the named member is the best of them.
	others := slices.DeleteFunc(slices.Clone(list), func(s sealedMember) bool { return s.MemberID == g.Primary })
	var best sealedMember
	for i, s := range others {
		if i == 0 || better(s, best) {
			best = s
		}
	}
	for _, s := range list {
		if s.MemberID == g.Primary && (len(others) == 0 || better(s, best)) {
			best = s
		}
	}
	return best
}
