package cluster

import (
	"fmt"
	"slices"
)

// MaxCopies is the highest number of copies that a command can ask for.
const MaxCopies = 255

// SplitPlan is a split that is intended. It stands in the view while it is prepared, so that nobody
// takes the additional members for surplus copies.
type SplitPlan struct {
	Slots SlotSet  // whole shards that are to leave
	To    []NodeID // the nodes that are to leave with them; the first is preferred as their primary
}

// IsZero reports whether no split is intended.
func (p SplitPlan) IsZero() bool { return p.Slots.IsEmpty() && len(p.To) == 0 }

// Equal reports whether both plans are the same.
func (p SplitPlan) Equal(q SplitPlan) bool {
	return p.Slots.Equal(q.Slots) && slices.Equal(p.To, q.To)
}

// Birth records the split that a group came out of. It is zero for a group that was opened.
type Birth struct {
	From  []GroupID // the group's ancestors, oldest first; the last one has split
	Slots SlotSet   // that the group took along
	Epoch Epoch     // in which the split was decided
	End   LSN       // nothing was written to Slots after this record of that epoch
}

// IsZero reports whether the group did not come out of a split.
func (b Birth) IsZero() bool { return len(b.From) == 0 }

// Continues reports whether the group is the one with that ID, or came out of it by splits.
func (g Group) Continues(id GroupID) bool { return g.ID == id || slices.Contains(g.Birth.From, id) }

// PlanSplit records that a group is to split. The nodes of the plan need not be members yet. The
// zero plan withdraws the one that stands. Any other is refused while another one stands.
type PlanSplit struct {
	On
	Plan SplitPlan
}

// Split carries out the plan of a group. The primary proposes it after it has stopped serving the
// slots, and every member in sync has the record End.
//
// The new group is the twin of the old one: it has the same epoch and term, and its members keep
// their memberships. It has no primary, and begins by a failover whose ID is the group's own.
type Split struct {
	On
	By     MemberID
	Plan   SplitPlan // must be the one in the view
	New    GroupID
	Copies int // each part must have so many members in sync; at least 1
	End    LSN
}

// SetCopies changes Group.Copies, for a group that will not get that many members again.
type SetCopies struct {
	On
	Copies int
}

// Name returns "plansplit".
func (PlanSplit) Name() string { return "plansplit" }

// Name returns "split".
func (Split) Name() string { return "split" }

// Name returns "setcopies".
func (SetCopies) Name() string { return "setcopies" }

func (PlanSplit) command() {}
func (Split) command()     {}
func (SetCopies) command() {}

// check returns an error if the plan would fit no group.
func (p SplitPlan) check() error {
	shards := 0
	for range p.Slots.Shards() {
		shards++
	}
	switch {
	case shards == 0 || p.Slots.Len() != shards*SlotsPerShard:
		return fmt.Errorf("%w: a split takes whole shards of %d slots, not [%s]",
			ErrInvalid, SlotsPerShard, p.Slots)
	case len(p.To) == 0 || len(p.To) > MaxCopies:
		return fmt.Errorf("%w: a split takes 1 to %d members along", ErrInvalid, MaxCopies)
	}
	for i, id := range p.To {
		if !id.valid() || slices.Contains(p.To[:i], id) {
			return fmt.Errorf("%w: %.300q is no node ID, or is named twice", ErrInvalid, id)
		}
	}
	return nil
}

// fits returns an error unless the group can give up the slots of the plan.
func (p SplitPlan) fits(g *Group) error {
	if err := p.check(); err != nil {
		return err
	}
	if other := p.Slots.Minus(g.Slots); !other.IsEmpty() {
		return fmt.Errorf("%w: group %s does not hold slots %s", ErrRefused, g.ID, other)
	}
	if p.Slots.Equal(g.Slots) {
		return fmt.Errorf("%w: group %s must keep a shard; hand over to move all", ErrRefused, g.ID)
	}
	return nil
}

func (g *Group) planSplit(p SplitPlan) error {
	switch {
	case p.IsZero():
		g.Splitting = SplitPlan{}
		return nil
	case !g.Splitting.IsZero() && !g.Splitting.Equal(p):
		return fmt.Errorf("%w: another split of group %s is planned", ErrRefused, g.ID)
	}
	g.Splitting = SplitPlan{Slots: p.Slots, To: slices.Clone(p.To)}
	return p.fits(g)
}

func (g *Group) setCopies(copies int) error {
	if copies < 1 || copies > MaxCopies {
		return fmt.Errorf("%w: %d copies; give 1 to %d", ErrInvalid, copies, MaxCopies)
	}
	g.Copies = copies
	return nil
}

func (v View) split(c Split) (View, error) {
	var born Group
	rest, _, err := v.changedGroup(c.On, func(g *Group) (err error) {
		if err = v.maySplit(g, c); err == nil {
			born, err = g.split(c)
		}
		return err
	})
	if err != nil {
		return v, err
	}
	next := v.withGroup(rest, 0).withGroup(born, 0)
	next.Version = v.Version + 1 // in no version are the slots free
	return next, nil
}

func (v View) maySplit(g *Group, c Split) error {
	switch {
	case c.New.IsZero() || v.Knows(c.New):
		return fmt.Errorf("%w: a split needs a new ID for the new group", ErrInvalid)
	case c.By.IsZero() || c.By != g.Primary:
		return fmt.Errorf("%w: %s is not the primary of group %s", ErrRefused, c.By, g.ID)
	case g.Transition.Kind != NoTransition:
		return fmt.Errorf("%w: a %s of group %s is open", ErrRefused, g.Transition.Kind, g.ID)
	case !c.Plan.Equal(g.Splitting):
		return fmt.Errorf("%w: this split of group %s is not planned", ErrRefused, g.ID)
	}
	for _, id := range c.Plan.To {
		if m, _ := g.Member(id); !m.InSync || m.MemberID == g.Primary {
			return fmt.Errorf("%w: %q is no replica in sync of group %s", ErrRefused, id, g.ID)
		}
	}
	if stay := len(g.InSync()) - len(c.Plan.To); min(stay, len(c.Plan.To)) < c.Copies {
		return fmt.Errorf("%w: %d members in sync would stay and %d leave, and each part needs %d",
			ErrRefused, stay, len(c.Plan.To), c.Copies)
	}
	return c.Plan.fits(g)
}

// split takes the slots and the members of the plan out of g, and returns them as a group.
func (g *Group) split(c Split) (Group, error) {
	born := Group{
		ID: c.New, Version: g.Version, Epoch: g.Epoch, Reign: g.Reign, First: g.First,
		Opener: g.Opener, Slots: c.Plan.Slots, Copies: c.Copies,
		Transition: Transition{Kind: Failover, ID: TransitionID(c.New), To: c.Plan.To[0]},
		Birth: Birth{
			From:  append(slices.Clip(g.Birth.From), g.ID),
			Slots: c.Plan.Slots, Epoch: g.Epoch, End: c.End,
		},
	}
	var stay []Member
	for _, m := range g.Members {
		if slices.Contains(c.Plan.To, m.Node) {
			born.Members = append(born.Members, m)
		} else {
			stay = append(stay, m)
		}
	}
	g.Members = stay
	g.Slots = g.Slots.Minus(born.Slots)
	g.Splitting = SplitPlan{}
	return born, g.setCopies(c.Copies)
}

// Knows reports whether the view knows a group: as present, as the ancestor of a present one, or as
// the last owner of free slots.
func (v View) Knows(id GroupID) bool {
	for _, g := range v.Groups {
		if g.Continues(id) {
			return true
		}
	}
	return slices.ContainsFunc(v.Former, func(f FormerOwner) bool { return f.Group == id })
}

// checkGrowth is the part of View.Check that concerns splits.
func (g Group) checkGrowth(bad func(string, ...any)) {
	if err := g.Splitting.check(); err != nil && !g.Splitting.IsZero() {
		bad("group %s: %w", g.ID, err)
	}
	b := g.Birth
	if b.IsZero() != (b.Epoch == 0) || b.IsZero() != b.Slots.IsEmpty() || b.IsZero() &&
		b.End != 0 ||
		b.Epoch > g.Epoch || slices.Contains(b.From, g.ID) || slices.Contains(b.From, GroupID{}) {
		bad("group %s: born of %v at epoch %d with slots [%s]", g.ID, b.From, b.Epoch, b.Slots)
	}
	if g.Copies < 0 || g.Copies > MaxCopies {
		bad("group %s: %d copies", g.ID, g.Copies)
	}
}
