package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/hessonite/kv/internal/feature"
)

// Length limits of the texts in a view, in bytes. Longer texts are refused (ErrInvalid).
const (
	MaxNodeID = 255
	MaxAddr   = 1024
	MaxName   = 255 // of a group
)

// Apply returns the view that results from applying the command to v. It is pure, so everybody who
// applies the same commands in the same order has the same view. It is total: for a command that is
// malformed or that the rules forbid it returns v unchanged and an error, which matches ErrInvalid,
// ErrStaleCommand, ErrRefused, ErrUnknownNode, ErrUnknownGroup or ErrSlotOwned.
//
// A command that would change nothing returns the same view, with the same Version, and no error.
// So a caller that proposes a decided command again learns that it is in effect. There are two
// exceptions. Shrink can raise the version all the same. And a command with On that was decided on
// an older state of its group is refused with ErrStaleCommand even if it would change nothing.
//
// Apply cannot know which nodes are alive. The coordinator enforces the rules about that
// (ErrAlive).
func (v View) Apply(c Command) (View, error) {
	next, err := v.apply(c)
	if err != nil {
		return v, err
	}
	return next, nil
}

func (v View) apply(c Command) (View, error) {
	switch c := c.(type) {
	case Announce:
		return v.announce(c)
	case OpenGroup:
		return v.openGroup(c)
	case AddSlots:
		return v.changeGroup(c.On, func(g *Group) error { return v.addSlots(g, c) })
	case ReleaseSlots:
		return v.releaseSlots(c)
	case AddMember:
		return v.changeGroup(c.On, func(g *Group) error { return v.addMember(g, c) })
	case Confirm:
		return v.changeGroup(c.On, func(g *Group) error { return v.confirm(g, c) })
	case Shrink:
		return v.changeGroup(c.On, func(g *Group) error { return v.shrink(g, c) })
	case Sideline:
		return v.changeGroup(c.On, func(g *Group) error { return v.sideline(g, c) })
	case SetTrouble:
		return v.setTrouble(c)
	case Leave:
		return v.changeGroup(c.On, func(g *Group) error { return g.leave(c) })
	case Begin:
		return v.changeGroup(c.On, func(g *Group) error { return g.begin(c) })
	case Promote:
		return v.changeGroup(c.On, func(g *Group) error { return v.promote(g, c) })
	case Cancel:
		return v.changeGroup(c.On, func(g *Group) error { return g.cancel(c) })
	case PlanSplit:
		return v.changeGroup(c.On, func(g *Group) error { return g.planSplit(c.Plan) })
	case Split:
		return v.split(c)
	case SetCopies:
		return v.changeGroup(c.On, func(g *Group) error { return g.setCopies(c.Copies) })
	case PlanMove:
		return v.changeGroup(c.On, func(g *Group) error { return v.planMove(g, c) })
	case SetPlacement:
		return v.setPlacement(c)
	case SetHost:
		return v.setHost(c)
	case Forget:
		return v.forget(c)
	case Reset:
		return v.reset(c)
	case SetLevel:
		return v.setLevel(c)
	}
	return v, fmt.Errorf("%w: no command of type %T is known; commands are given by value", ErrInvalid, c)
}

func (v View) announce(c Announce) (View, error) {
	n := c.Node
	if err := n.check(); err != nil {
		return v, err
	}
	old, known := v.Nodes[n.ID]
	if known && old == n {
		return v, nil
	}
	if known && old.Store == n.Store && old.Kind != n.Kind {
		return v, fmt.Errorf("%w: store %s of node %q is a %s store, not a %s store", ErrInvalid, n.Store, n.ID, old.Kind, n.Kind)
	}
	next := v.withNode(n)
	g, member := v.GroupOf(n.ID)
	if member && old.Incarnation != n.Incarnation {
		g = g.withTrouble(n.ID, Well, false)
	}
	switch {
	case !known || !member:
	case feature.CopiedDirectories.OpenAt(v.Level) && n.continues(old):
		next = next.withGroup(g.continued(n), 0)
		next.Version = v.Version + 1
	case old.Store != n.Store:
		next = next.withGroup(g.restarted(n, v.Version+1), 0)
		next.Version = v.Version + 1
	case old.Incarnation != n.Incarnation && feature.RestartRaisesVersion.OpenAt(v.Level):
		// What the former process has proposed may still arrive. It asked to leave the in-sync set,
		// and its successor must not be kept out for that. The group's new version has it refused.
		next = next.withGroup(g, 0)
		next.Version = v.Version + 1
	}
	return next, nil
}

func (v View) openGroup(c OpenGroup) (View, error) {
	switch {
	case c.Group.IsZero() || c.Reign.IsZero() || c.First == 0:
		return v, fmt.Errorf("%w: a new group needs an ID, a reign ID and a first LSN above zero", ErrInvalid)
	case len(c.Label) > MaxName || !utf8.ValidString(c.Label):
		return v, fmt.Errorf("%w: the name of a group is UTF-8 of at most %d bytes", ErrInvalid, MaxName)
	}
	n, err := v.announced(c.Node)
	if err != nil {
		return v, err
	}
	if g, ok := v.Groups[c.Group]; ok {
		if g.Epoch == 1 && g.Reign == c.Reign && g.Primary == c.Node {
			return v, nil // this very command was decided before
		}
		return v, fmt.Errorf("%w: group %s is open already", ErrRefused, c.Group)
	}
	for _, f := range v.Former {
		if f.Group == c.Group {
			return v, fmt.Errorf("%w: group %s has ended; a new group needs a new ID", ErrRefused, c.Group)
		}
	}
	if g, ok := v.GroupNamed(c.Label); ok {
		return v, fmt.Errorf("%w: group %q is open already (%s); join it", ErrRefused, c.Label, g.ID)
	}
	if g, ok := v.GroupOf(c.Node.Node); ok {
		return v, fmt.Errorf("%w: node %q belongs to group %s; detach it first", ErrRefused, c.Node.Node, g.ID)
	}
	if err := v.checkUnowned(c.Slots, GroupID{}); err != nil {
		return v, err
	}
	if err := v.checkKept(c.Kept); err != nil {
		return v, err
	}
	if c.View != v.Version {
		return v, fmt.Errorf("%w: this is view %d, and it was decided on %d", ErrStaleCommand, v.Version, c.View)
	}
	return v.withGroup(Group{
		ID:      c.Group,
		Name:    c.Label,
		Epoch:   1,
		Reign:   c.Reign,
		First:   c.First,
		Primary: c.Node,
		Opener:  n.Incarnation,
		Members: []Member{{MemberID: c.Node, InSync: true, Kind: n.Kind, Since: v.Version + 1}},
		Slots:   c.Slots,
	}, 0), nil
}

// releaseSlots frees slots, and records the LSN at which the group left them.
func (v View) releaseSlots(c ReleaseSlots) (View, error) {
	g, changed, err := v.changedGroup(c.On, func(g *Group) error {
		g.Slots = g.Slots.Minus(c.Slots)
		if g.Splitting.fits(g) != nil {
			g.Splitting = SplitPlan{}
		}
		return nil
	})
	if err != nil || !changed {
		return v, err
	}
	return v.withGroup(g, c.End), nil
}

func (v View) forget(c Forget) (View, error) {
	if _, err := v.announced(c.Node); err != nil {
		return v, err
	}
	next, err := v.dismiss(c.Node)
	if err != nil {
		return v, err
	}
	next.Nodes = maps.Clone(next.Nodes)
	delete(next.Nodes, c.Node.Node)
	if len(next.Nodes) == 0 {
		next.Nodes = nil
	}
	next.Version = v.Version + 1
	return next, nil
}

func (v View) reset(c Reset) (View, error) {
	if c.Store.IsZero() {
		return v, fmt.Errorf("%w: a reset needs the ID of the new store", ErrInvalid)
	}
	if n, ok := v.Nodes[c.Node.Node]; ok && n.Store == c.Store && n.Store != c.Node.Store {
		return v, nil // this very command was decided before
	}
	n, err := v.announced(c.Node)
	if err != nil {
		return v, err
	}
	if c.Store == n.Store {
		return v, fmt.Errorf("%w: a reset of node %q needs another store ID", ErrInvalid, n.ID)
	}
	next, err := v.dismiss(c.Node)
	if err != nil {
		return v, err
	}
	n.Store = c.Store
	next = next.withNode(n)
	next.Version = v.Version + 1
	return next, nil
}

func (v View) setLevel(c SetLevel) (View, error) {
	if c.Level < v.Level {
		return v, fmt.Errorf("%w: the feature level is %d and never goes down", ErrRefused, v.Level)
	}
	if c.Level == v.Level {
		return v, nil
	}
	v.Level = c.Level
	v.Version++
	return v, nil
}

// announced returns what the member announced. It is an error if the node is not known, or is known
// with another store.
func (v View) announced(m MemberID) (NodeInfo, error) {
	n, ok := v.Nodes[m.Node]
	switch {
	case !ok:
		return NodeInfo{}, fmt.Errorf("%w: %q has not announced itself", ErrUnknownNode, m.Node)
	case n.Store != m.Store:
		return NodeInfo{}, fmt.Errorf("%w: %q has store %s now, not %s", ErrUnknownNode, m.Node, n.Store, m.Store)
	}
	return n, nil
}

// checkUnowned returns an error if a group other than except holds one of the slots.
func (v View) checkUnowned(slots SlotSet, except GroupID) error {
	for _, id := range v.GroupIDs() {
		if taken := v.Groups[id].Slots.Intersect(slots); id != except && !taken.IsEmpty() {
			return fmt.Errorf("%w: group %s holds %s", ErrSlotOwned, id, taken)
		}
	}
	return nil
}

// checkKept returns an error unless the view still records each entry of kept as the last owner of
// its slots.
func (v View) checkKept(kept []FormerOwner) error {
	for _, k := range kept {
		left := k.Slots
		for _, f := range v.Former {
			if f.sameLeave(k) {
				left = left.Minus(f.Slots)
			}
		}
		if !left.IsEmpty() {
			return fmt.Errorf("%w: slots %s were not last owned by group %s at epoch %d", ErrStaleCommand, left, k.Group, k.Epoch)
		}
	}
	return nil
}

// changeGroup applies a command that has On.
func (v View) changeGroup(on On, change func(*Group) error) (View, error) {
	g, changed, err := v.changedGroup(on, change)
	if err != nil || !changed {
		return v, err
	}
	return v.withGroup(g, 0), nil
}

// changedGroup returns the group as a command with On changes it. change works on a copy, which
// includes the list of members.
func (v View) changedGroup(on On, change func(*Group) error) (g Group, changed bool, err error) {
	old, ok := v.Groups[on.Group]
	if !ok {
		return g, false, fmt.Errorf("%w: %s", ErrUnknownGroup, on.Group)
	}
	if on.Epoch != old.Epoch || on.Version != old.Version {
		return g, false, fmt.Errorf("%w: group %s is at epoch %d version %d, the command was decided on epoch %d version %d",
			ErrStaleCommand, on.Group, old.Epoch, old.Version, on.Epoch, on.Version)
	}
	g = old
	g.Members = slices.Clone(old.Members)
	if err := change(&g); err != nil {
		return g, false, err
	}
	return g, !g.equal(old), nil
}

// equal reports whether the two groups are the same.
func (g Group) equal(h Group) bool {
	return g.ID == h.ID && g.Name == h.Name && g.Version == h.Version && g.Epoch == h.Epoch && g.Reign == h.Reign &&
		g.First == h.First && g.Primary == h.Primary && g.Opener == h.Opener && g.Transition == h.Transition &&
		g.Slots.Equal(h.Slots) && slices.Equal(g.Members, h.Members) && g.Move.equal(h.Move) &&
		g.Home == h.Home && g.Copies == h.Copies && g.Splitting.Equal(h.Splitting) // Birth never changes
}

// withNode returns the next view, in which n is known.
func (v View) withNode(n NodeInfo) View {
	nodes := make(map[NodeID]NodeInfo, len(v.Nodes)+1)
	maps.Copy(nodes, v.Nodes)
	nodes[n.ID] = n
	v.Nodes = nodes
	v.Version++
	return v
}

// withGroup returns the next view with the group g in it, and raises the group's version. If g is
// over, the group ends. All changes of slot ownership go through here. leftAt is the group's last
// LSN when it left slots, or zero if that is not known.
func (v View) withGroup(g Group, leftAt LSN) View {
	freed := v.Groups[g.ID].Slots.Minus(g.Slots)
	if g.over() {
		freed = v.Groups[g.ID].Slots
	}
	groups := make(map[GroupID]Group, len(v.Groups)+1)
	maps.Copy(groups, v.Groups)
	if g.over() {
		delete(groups, g.ID)
	} else {
		g.Version++
		groups[g.ID] = g
		v.Former = formerWithout(v.Former, g.Slots)
	}
	if len(groups) == 0 {
		groups = nil
	}
	v.Groups = groups
	v.Former = formerWith(v.Former, FormerOwner{Slots: freed, Group: g.ID, Epoch: g.Epoch, Reign: g.Reign, End: leftAt})
	v.Version++
	return v
}

// formerWithout returns the list without the slots that have an owner again.
func formerWithout(list []FormerOwner, owned SlotSet) []FormerOwner {
	var out []FormerOwner
	for _, f := range list {
		if f.Slots = f.Slots.Minus(owned); !f.Slots.IsEmpty() {
			out = append(out, f)
		}
	}
	sortFormer(out)
	return out
}

// formerWith returns the list with the slots that have just become free.
func formerWith(list []FormerOwner, freed FormerOwner) []FormerOwner {
	if freed.Slots.IsEmpty() {
		return list
	}
	out := slices.Clone(list)
	if i := slices.IndexFunc(out, freed.sameLeave); i >= 0 {
		out[i].Slots = out[i].Slots.Union(freed.Slots)
	} else {
		out = append(out, freed)
	}
	sortFormer(out)
	return out
}

// sameLeave reports whether both entries left their slots at the same point of the same history.
func (f FormerOwner) sameLeave(g FormerOwner) bool {
	return f.Group == g.Group && f.Epoch == g.Epoch && f.Reign == g.Reign && f.End == g.End
}

// sortFormer sorts by first slot, which is unambiguous: the sets are disjoint and none is empty.
func sortFormer(list []FormerOwner) {
	slices.SortFunc(list, func(a, b FormerOwner) int { return cmp.Compare(a.Slots.spans[0].first, b.Slots.spans[0].first) })
}

func (id NodeID) valid() bool {
	return id != "" && len(id) <= MaxNodeID && utf8.ValidString(string(id))
}

func (n NodeInfo) check() error {
	switch {
	case !n.ID.valid():
		return fmt.Errorf("%w: a node ID is UTF-8 of 1 to %d bytes", ErrInvalid, MaxNodeID)
	case len(n.Addr) > MaxAddr || !utf8.ValidString(n.Addr):
		return fmt.Errorf("%w: the address of node %q is not UTF-8 of at most %d bytes", ErrInvalid, n.ID, MaxAddr)
	case n.Incarnation == 0 || n.Store.IsZero():
		return fmt.Errorf("%w: node %q needs an incarnation and a store ID", ErrInvalid, n.ID)
	case n.Kind > DiskStore:
		return fmt.Errorf("%w: node %q has an unknown kind of store (%d)", ErrInvalid, n.ID, n.Kind)
	}
	return nil
}

// maxEpoch is never reached in practice. The check against it keeps Apply total.
const maxEpoch = Epoch(math.MaxUint64)
