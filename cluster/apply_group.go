package cluster

import (
	"fmt"
	"slices"
)

// The rules of the commands that change one group. Methods with a pointer receiver change a copy
// that they own.

func (v View) addSlots(g *Group, c AddSlots) error {
	if g.Primary.IsZero() {
		return fmt.Errorf("%w: group %s has no primary to serve the slots", ErrRefused, g.ID)
	}
	if err := v.checkUnowned(c.Slots, g.ID); err != nil {
		return err
	}
	if err := v.checkKept(c.Kept); err != nil {
		return err
	}
	g.Slots = g.Slots.Union(c.Slots)
	return nil
}

func (v View) addMember(g *Group, c AddMember) error {
	n, err := v.announced(c.Member)
	if err != nil {
		return err
	}
	if other, ok := v.GroupOf(n.ID); ok {
		if other.ID == g.ID {
			return nil
		}
		return fmt.Errorf("%w: node %q belongs to group %s; detach it first", ErrRefused, n.ID, other.ID)
	}
	if g.Primary.IsZero() {
		return fmt.Errorf("%w: group %s has no primary to follow", ErrRefused, g.ID)
	}
	i, _ := g.find(n.ID)
	g.Members = slices.Insert(g.Members, i, Member{MemberID: c.Member, Joining: true, Kind: n.Kind, Since: v.Version + 1})
	return nil
}

// confirm adds a member to the in-sync set. Only the primary of the epoch may do that: it alone
// knows that it was already waiting for the member when it asked. While a failover is open the set
// does not grow, because the seals of its members are being compared. A node that is closing is not
// confirmed again because of an acknowledgement that it sent earlier.
func (v View) confirm(g *Group, c Confirm) error {
	m, err := g.member(c.Member)
	if err != nil {
		return err
	}
	switch {
	case c.By != g.Primary:
		return fmt.Errorf("%w: %s is not the primary of group %s at epoch %d", ErrRefused, c.By, g.ID, g.Epoch)
	case !m.InSync && g.Transition.Kind == Failover:
		return fmt.Errorf("%w: a failover of group %s is open", ErrRefused, g.ID)
	case !m.InSync && v.Leaving(*m):
		return fmt.Errorf("%w: %s is closing", ErrRefused, c.Member)
	}
	m.InSync = true
	m.admit()
	return nil
}

// shrink takes a member out of the in-sync set. A smaller set is always safe, because the primary
// waits for the larger one until it has seen the change. But the last member in sync is the only
// one that certainly holds everything acknowledged, so it leaves the set only together with its
// store.
func (v View) shrink(g *Group, c Shrink) error {
	m, err := g.member(c.Member)
	if err != nil {
		return err
	}
	switch {
	case c.By != c.Member && c.By != g.Primary:
		return fmt.Errorf("%w: %s is neither the primary of group %s nor the member itself", ErrRefused, c.By, g.ID)
	case c.Member == g.Primary:
		return fmt.Errorf("%w: the primary of group %s is always in sync", ErrRefused, g.ID)
	case !m.InSync && c.By == g.Primary && c.By != c.Member:
		// The primary does not know whether its proposal to confirm the member was decided. The new
		// version of the group makes sure that the proposal is refused if it still arrives.
		g.Version++
		return nil
	case !m.InSync:
		m.left(c, v)
		return nil
	case c.By != c.Member && g.Transition.Kind == Failover:
		return fmt.Errorf("%w: a failover of group %s is open; its primary may no longer change the in-sync set", ErrRefused, g.ID)
	case len(g.InSync()) == 1:
		return fmt.Errorf("%w: %s is the last member of group %s in sync", ErrRefused, c.Member, g.ID)
	}
	m.InSync = false
	m.left(c, v)
	return nil
}

// left records that the member itself asked to leave the set.
func (m *Member) left(c Shrink, v View) {
	if c.By == c.Member {
		m.Left = v.Nodes[m.Node].Incarnation
	}
}

// Leaving reports whether the member asked to leave the in-sync set during its present incarnation,
// which means that the node is closing.
func (v View) Leaving(m Member) bool { return m.Left != 0 && m.Left == v.Nodes[m.Node].Incarnation }

// leave ends a membership. If the group has no primary, the last member that may hold its data
// cannot leave: otherwise a timer could give up the data. Only an operator can do that, by Reset or
// Forget.
func (g *Group) leave(c Leave) error {
	i, ok := g.find(c.Member.Node)
	if !ok {
		return nil
	}
	m, err := g.member(c.Member)
	if err != nil {
		return err
	}
	if err := g.keepsCopies(*m, c.Copies); err != nil {
		return err
	}
	if c.Member == g.Primary {
		if len(g.Members) > 1 || !g.Slots.IsEmpty() {
			return fmt.Errorf("%w: %s is the primary of group %s; hand over first, or release its slots when it is alone", ErrRefused, c.Member, g.ID)
		}
		g.Members, g.Primary = nil, MemberID{} // no members and no slots are left: the group ends
		return nil
	}
	left := slices.Delete(slices.Clone(g.Members), i, i+1)
	if g.Primary.IsZero() && m.holds() && !slices.ContainsFunc(left, func(m Member) bool { return m.holds() }) {
		return fmt.Errorf("%w: %s may be the last that holds data of group %s; use force, reset or forget", ErrRefused, c.Member, g.ID)
	}
	if m.InSync && len(g.InSync()) == 1 {
		return fmt.Errorf("%w: %s is the last member of group %s in sync", ErrRefused, c.Member, g.ID)
	}
	g.Members = left
	return nil
}

// keepsCopies returns an error if fewer members than copies would be in sync without m.
func (g *Group) keepsCopies(m Member, copies int) error {
	stay := len(g.InSync())
	if m.InSync {
		stay--
	}
	if copies < 0 || stay < copies {
		return fmt.Errorf("%w: group %s would keep %d members in sync, not %d",
			ErrRefused, g.ID, stay, copies)
	}
	return nil
}

func (g *Group) begin(c Begin) error {
	t := Transition{Kind: c.Kind, ID: c.ID, To: c.To}
	switch {
	case c.ID.IsZero() || c.Kind != Failover && c.Kind != HandOver:
		return fmt.Errorf("%w: a transition needs an ID and a kind", ErrInvalid)
	case g.Transition == t:
		return nil
	case g.Transition.Kind == Failover:
		return fmt.Errorf("%w: a failover of group %s is open already", ErrRefused, g.ID)
	case g.Transition.Kind == HandOver && c.Kind == HandOver:
		return fmt.Errorf("%w: a hand-over of group %s is open already", ErrRefused, g.ID)
	case g.Transition.ID == c.ID:
		return fmt.Errorf("%w: a transition needs an ID of its own", ErrInvalid)
	}
	to, member := g.Member(c.To)
	switch {
	case c.To != "" && !member:
		return fmt.Errorf("%w: node %q is no member of group %s", ErrUnknownNode, c.To, g.ID)
	case c.Kind == HandOver && (!to.InSync || g.Primary.IsZero() || to.MemberID == g.Primary):
		return fmt.Errorf("%w: a hand-over goes from the primary to another member in sync, not to %q", ErrRefused, c.To)
	}
	g.Transition = t
	return nil
}

func (v View) promote(g *Group, c Promote) error {
	t := g.Transition
	switch {
	case c.Reign.IsZero() || c.ID.IsZero() || c.Reign == g.Reign:
		return fmt.Errorf("%w: a promote needs the ID of its transition and a new reign ID", ErrInvalid)
	case t.Kind == NoTransition || t.ID != c.ID:
		return fmt.Errorf("%w: transition %s of group %s is not open", ErrStaleCommand, c.ID, g.ID)
	case t.Kind == HandOver && (c.Primary.Node != t.To || c.Force):
		return fmt.Errorf("%w: the open hand-over of group %s goes to %q, without force", ErrRefused, g.ID, t.To)
	case c.First <= g.First:
		return fmt.Errorf("%w: first LSN %d of the new reign is not above that of the present one, %d", ErrInvalid, c.First, g.First)
	case !slices.Contains(c.InSync, c.Primary):
		return fmt.Errorf("%w: the new primary must be in the new in-sync set", ErrInvalid)
	case g.Epoch == maxEpoch:
		return fmt.Errorf("%w: no epoch is left", ErrRefused)
	}
	for i, id := range c.InSync {
		m, err := g.member(id)
		switch {
		case err != nil:
			return err
		case slices.Contains(c.InSync[:i], id):
			return fmt.Errorf("%w: %s is named twice", ErrInvalid, id)
		case !m.InSync && !c.Force:
			return fmt.Errorf("%w: %s is not in sync in group %s", ErrRefused, id, g.ID)
		}
	}
	for i := range g.Members {
		m := &g.Members[i]
		if m.InSync = slices.Contains(c.InSync, m.MemberID); m.InSync {
			m.admit()
		}
		if m.MemberID == c.Primary {
			m.Since = v.Version + 1
			// A primary that has declined in vain must judge itself anew, and decline again.
			// Otherwise the next failover would begin at once, and end in the same way.
			m.Health.Declines = m.Health.Declines && m.MemberID != g.Primary
		}
	}
	g.Epoch++
	g.Reign = c.Reign
	g.First = c.First
	g.Primary = c.Primary
	g.Transition = Transition{}
	g.Opener = v.Nodes[c.Primary.Node].Incarnation
	return nil
}

func (g *Group) cancel(c Cancel) error {
	switch t := g.Transition; {
	case c.ID.IsZero():
		return fmt.Errorf("%w: a cancel needs the ID of its transition", ErrInvalid)
	case t.Kind == NoTransition:
		return nil
	case t.Kind == Failover:
		return fmt.Errorf("%w: a failover of group %s is open, which cannot be cancelled", ErrRefused, g.ID)
	case t.ID != c.ID:
		return fmt.Errorf("%w: transition %s of group %s is not open", ErrStaleCommand, c.ID, g.ID)
	}
	g.Transition = Transition{}
	return nil
}

// member returns the group's entry for a member. It is an error unless the node is a member with
// exactly that store.
func (g *Group) member(id MemberID) (*Member, error) {
	i, ok := g.find(id.Node)
	if !ok || g.Members[i].MemberID != id {
		return nil, fmt.Errorf("%w: %s is no member of group %s", ErrUnknownNode, id, g.ID)
	}
	return &g.Members[i], nil
}

// restarted returns the group after one of its nodes came back under another store. No command can
// name the old store any more, so the node is not promoted as its former self.
func (g Group) restarted(n NodeInfo, since uint64) Group {
	g.Members = slices.Clone(g.Members)
	i, _ := g.find(n.ID)
	old := g.Members[i]
	if g.Primary == old.MemberID {
		g.Primary = MemberID{}
	}
	g.Members[i] = Member{
		MemberID:  n.MemberID(),
		Joining:   true,
		Kind:      n.Kind,
		Restarted: true,
		Since:     since,
		Unsure:    old.Unsure || old.Kind == DiskStore, // a disk keeps most of its data
	}
	return g
}

// holds reports whether the member may hold data of the group that an operator could recover by
// force.
func (m Member) holds() bool { return m.InSync || m.Unsure || !m.Joining }

// over reports whether the group ends. It does when no member is left, or when each member was an
// in-memory store and has restarted: then none of its data is left, and none can come back.
func (g Group) over() bool {
	return g.Primary.IsZero() && !slices.ContainsFunc(g.Members, func(m Member) bool { return !m.Restarted || m.Unsure })
}

// dismiss returns the view without the member in its group, for Forget and Reset. The caller raises
// the view's version.
func (v View) dismiss(id MemberID) (View, error) {
	g, ok := v.GroupOf(id.Node)
	if !ok {
		return v, nil
	}
	i, _ := g.find(id.Node)
	g.Members = slices.Delete(slices.Clone(g.Members), i, i+1)
	if g.Primary == id {
		g.Primary = MemberID{}
		if len(g.Members) > 0 && len(g.InSync()) == 0 {
			return v, fmt.Errorf("%w: %s is the primary of group %s and none of its other members is in sync; promote one by force first", ErrRefused, id, g.ID)
		}
	}
	return v.withGroup(g, 0), nil
}
