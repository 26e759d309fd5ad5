package routing

import (
	"slices"

	"github.com/hessonite/kv/cluster"
)

// Routes tells which node serves which slot, according to one view.
type Routes struct {
	Version uint64
	Level   uint32                   // feature level of the view
	Owner   [cluster.NumSlots]uint16 // index into Targets, plus 1; 0: nobody
	Targets []Target
	slots   []cluster.SlotSet // of each target; then those of nobody
	Tips    []Tip             // of each target
}

// Target is a group and its primary. Node is empty if the group has no primary.
type Target struct {
	Group cluster.GroupID
	Node  cluster.NodeID
	Addr  string
}

// New returns the routes of a view.
func New(v cluster.View) *Routes {
	r := &Routes{Version: v.Version, Level: v.Level}
	for id, g := range v.Groups {
		if g.Slots.IsEmpty() {
			continue
		}
		r.Targets = append(r.Targets,
			Target{Group: id, Node: g.Primary.Node, Addr: v.Nodes[g.Primary.Node].Addr})
		r.slots = append(r.slots, g.Slots)
		n := uint16(len(r.Targets))
		for first, last := range g.Slots.Ranges() {
			for s := int(first); s <= int(last); s++ {
				r.Owner[s] = n
			}
		}
	}
	r.slots = append(r.slots, v.Unowned())
	r.Tips = make([]Tip, len(r.Targets))
	return r
}

// To returns the node that serves a slot. It returns false if the slot belongs to no group.
func (r *Routes) To(s cluster.Slot) (Target, bool) {
	if i := r.Owner[s]; i > 0 {
		return r.Targets[i-1], true
	}
	return Target{}, false
}

// SlotsWith returns all slots that have the same owner as s, or all without an owner if s has none.
func (r *Routes) SlotsWith(s cluster.Slot) cluster.SlotSet {
	if i := r.Owner[s]; i > 0 {
		return r.slots[i-1]
	}
	return r.slots[len(r.Targets)]
}

// Divide divides slots by their owners.
func (r *Routes) Divide(slots cluster.SlotSet) (parts []cluster.SlotSet) {
	for _, owned := range r.slots {
		if part := slots.Intersect(owned); !part.IsEmpty() {
			parts = append(parts, part)
		}
	}
	return parts
}

// Has reports whether a group has slots.
func (r *Routes) Has(g cluster.GroupID) bool {
	return slices.ContainsFunc(r.Targets, func(t Target) bool { return t.Group == g })
}

// Names reports whether a node, at that address, is the primary of a group with slots.
func (r *Routes) Names(t Target) bool {
	return slices.ContainsFunc(r.Targets,
		func(o Target) bool { return o.Node == t.Node && o.Addr == t.Addr })
}

// Membership returns the group that lists the member with that very store, and the member's entry
// in it.
func Membership(v cluster.View, me cluster.MemberID) (cluster.Group, cluster.Member, bool) {
	g, ok := v.GroupOf(me.Node)
	if !ok {
		return cluster.Group{}, cluster.Member{}, false
	}
	m, ok := g.Member(me.Node)
	if !ok || m.MemberID != me {
		return cluster.Group{}, cluster.Member{}, false
	}
	return g, m, true
}

// AddsSlots reports whether r gives a group a slot that it did not have in old.
func (r *Routes) AddsSlots(old *Routes, group cluster.GroupID) bool {
	for s := range cluster.Slot(cluster.NumSlots) {
		if now, _ := r.To(s); now.Group == group {
			if was, _ := old.To(s); was.Group != group {
				return true
			}
		}
	}
	return false
}

// ParentOf returns the group that g was split from, or zero.
func ParentOf(g cluster.Group) cluster.GroupID {
	if g.Birth.IsZero() {
		return cluster.GroupID{}
	}
	return g.Birth.From[len(g.Birth.From)-1]
}
