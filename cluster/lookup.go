package cluster

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Owner returns the group that holds the slot, or false if none does. It looks at every group. Code
// that needs the owner for every request should keep its own table, and rebuild it when Version
// changes.
func (v View) Owner(s Slot) (Group, bool) {
	for _, g := range v.Groups {
		if g.Slots.Has(s) {
			return g, true
		}
	}
	return Group{}, false
}

// GroupOf returns the group of the node, or false if it belongs to none.
func (v View) GroupOf(n NodeID) (Group, bool) {
	for _, g := range v.Groups {
		if _, ok := g.Member(n); ok {
			return g, true
		}
	}
	return Group{}, false
}

// GroupNamed returns the group that was opened under the name. It returns false if there is none,
// or if the name is empty.
func (v View) GroupNamed(name string) (Group, bool) {
	for _, g := range v.Groups {
		if g.Name == name && name != "" {
			return g, true
		}
	}
	return Group{}, false
}

// Unowned returns the slots that no group holds.
func (v View) Unowned() SlotSet {
	free := AllSlots()
	for _, g := range v.Groups {
		free = free.Minus(g.Slots)
	}
	return free
}

// NodeIDs returns the IDs of the known nodes, sorted. The slice is the caller's.
func (v View) NodeIDs() []NodeID { return slices.Sorted(maps.Keys(v.Nodes)) }

// GroupIDs returns the IDs of the groups, sorted. The slice is the caller's.
func (v View) GroupIDs() []GroupID {
	return slices.SortedFunc(maps.Keys(v.Groups), compareGroupIDs)
}

func compareGroupIDs(a, b GroupID) int { return slices.Compare(a[:], b[:]) }

// MemberID returns the node together with the store that it announced.
func (n NodeInfo) MemberID() MemberID { return MemberID{Node: n.ID, Store: n.Store} }

// Member returns the node's entry in the group, or false if it is no member.
func (g Group) Member(n NodeID) (Member, bool) {
	if i, ok := g.find(n); ok {
		return g.Members[i], true
	}
	return Member{}, false
}

func (g Group) find(n NodeID) (int, bool) {
	return slices.BinarySearchFunc(g.Members, n, func(m Member, n NodeID) int { return cmp.Compare(m.Node, n) })
}

// InSync returns the members of the in-sync set, which may be promoted. They include the primary
// and are sorted by node ID. The slice is the caller's.
func (g Group) InSync() []MemberID {
	var out []MemberID
	for _, m := range g.Members {
		if m.InSync {
			out = append(out, m.MemberID)
		}
	}
	return out
}

// On returns the group's current state, for a command that is decided on it.
func (g Group) On() On { return On{Group: g.ID, Epoch: g.Epoch, Version: g.Version} }

// String returns the member's node and the first digits of its store: "n1/3f9a01c2".
func (m MemberID) String() string {
	if m.IsZero() {
		return "nobody"
	}
	return fmt.Sprintf("%s/%.8s", m.Node, m.Store.String())
}

// String returns "memory" or "disk".
func (k StoreKind) String() string {
	switch k {
	case MemoryStore:
		return "memory"
	case DiskStore:
		return "disk"
	}
	return fmt.Sprintf("StoreKind(%d)", uint8(k))
}

// String returns "none", "failover" or "handover".
func (k TransitionKind) String() string {
	switch k {
	case NoTransition:
		return "none"
	case Failover:
		return "failover"
	case HandOver:
		return "handover"
	}
	return fmt.Sprintf("TransitionKind(%d)", uint8(k))
}

// String describes the view for people, with one line for each node and each group. Equal views
// give equal text.
func (v View) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "view %d level %d\n", v.Version, v.Level)
	if v.Placement != (Placement{}) {
		fmt.Fprintf(&b, "placement %+v\n", v.Placement)
	}
	for _, id := range v.hostIDs() {
		fmt.Fprintf(&b, "host %+v\n", v.Hosts[id])
	}
	for _, id := range v.NodeIDs() {
		n := v.Nodes[id]
		fmt.Fprintf(&b, "node %s addr %q incarnation %x %s\n", n.MemberID(), n.Addr, uint64(n.Incarnation), n.Kind)
	}
	for _, id := range v.GroupIDs() {
		b.WriteString(v.Groups[id].String())
		b.WriteByte('\n')
	}
	for _, f := range v.Former {
		fmt.Fprintf(&b, "former %s of group %.8s epoch %d reign %.8s", f.Slots, f.Group.String(), f.Epoch, f.Reign.String())
		if f.End != 0 {
			fmt.Fprintf(&b, " left at %d", f.End)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// String describes the group for people, in one line.
func (g Group) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "group %.8s", g.ID.String())
	if g.Name != "" {
		fmt.Fprintf(&b, " %q", g.Name)
	}
	fmt.Fprintf(&b, " version %d epoch %d reign %.8s first %d primary %s slots [%s]",
		g.Version, g.Epoch, g.Reign.String(), g.First, g.Primary, g.Slots)
	if t := g.Transition; t.Kind != NoTransition {
		fmt.Fprintf(&b, " %s %.8s to %q", t.Kind, t.ID.String(), string(t.To))
	}
	if !g.Birth.IsZero() {
		fmt.Fprintf(&b, " born of %.8s at %d", g.Birth.From[len(g.Birth.From)-1].String(),
			g.Birth.End)
	}
	if m := g.Move; !m.IsZero() {
		fmt.Fprintf(&b, " moving from %q to %q because %q", m.From, m.To, m.Reason)
	}
	if p := g.Splitting; !p.IsZero() {
		fmt.Fprintf(&b, " splitting [%s] to %q", p.Slots, p.To)
	}
	for _, m := range g.Members {
		fmt.Fprintf(&b, " member %s %s", m.MemberID, m.Kind)
		for _, f := range []struct {
			set  bool
			name string
		}{{m.InSync, "insync"}, {m.Joining, "joining"}, {m.Restarted, "restarted"}, {m.Unsure, "unsure"}} {
			if f.set {
				b.WriteString("+" + f.name)
			}
		}
		b.WriteString(m.Health.marks())
	}
	return b.String()
}
