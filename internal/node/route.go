package node

import (
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/record"
)

// slotMap is a set of slots, with one word for each shard.
type slotMap [cluster.NumShards]uint64

func newSlotMap(s cluster.SlotSet) *slotMap {
	var m slotMap
	for first, last := range s.Ranges() {
		for at := int(first); at <= int(last); {
			bit := at % cluster.SlotsPerShard
			count := min(int(last)+1-at, cluster.SlotsPerShard-bit)
			m[at/cluster.SlotsPerShard] |= ^uint64(0) >> (cluster.SlotsPerShard - count) << bit
			at += count
		}
	}
	return &m
}

func (m *slotMap) has(s cluster.Slot) bool {
	return m[s/cluster.SlotsPerShard]&(1<<(s%cluster.SlotsPerShard)) != 0
}

// any reports whether the map contains a slot of the set.
func (m *slotMap) any(s cluster.SlotSet) bool {
	for slot := range s.All() {
		if m.has(slot) {
			return true
		}
	}
	return false
}

// routes tells which node serves which slot, according to one view.
type routes struct {
	version uint64
	level   uint32                   // feature level of the view
	owner   [cluster.NumSlots]uint16 // index into targets, plus 1; 0: nobody
	targets []target
	slots   []cluster.SlotSet // of each target; then those of nobody
	tips    []groupTip        // of each target
}

type target struct {
	group cluster.GroupID
	node  cluster.NodeID
	addr  string
}

func newRoutes(v cluster.View) *routes {
	r := &routes{version: v.Version, level: v.Level}
	for id, g := range v.Groups {
		if g.Slots.IsEmpty() {
			continue
		}
		r.targets = append(r.targets,
			target{group: id, node: g.Primary.Node, addr: v.Nodes[g.Primary.Node].Addr})
		r.slots = append(r.slots, g.Slots)
		n := uint16(len(r.targets))
		for first, last := range g.Slots.Ranges() {
			for s := int(first); s <= int(last); s++ {
				r.owner[s] = n
			}
		}
	}
	r.slots = append(r.slots, v.Unowned())
	r.tips = make([]groupTip, len(r.targets))
	return r
}

// to returns the node that serves a slot. It returns false if the slot belongs to no group.
func (r *routes) to(s cluster.Slot) (target, bool) {
	if i := r.owner[s]; i > 0 {
		return r.targets[i-1], true
	}
	return target{}, false
}

// slotsWith returns all slots that have the same owner as s, or none like it.
func (r *routes) slotsWith(s cluster.Slot) cluster.SlotSet {
	if i := r.owner[s]; i > 0 {
		return r.slots[i-1]
	}
	return r.slots[len(r.targets)]
}

// divide divides slots by their owners.
func (r *routes) divide(slots cluster.SlotSet) (parts []cluster.SlotSet) {
	for _, owned := range r.slots {
		if part := slots.Intersect(owned); !part.IsEmpty() {
			parts = append(parts, part)
		}
	}
	return parts
}

// has reports whether a group has slots.
func (r *routes) has(g cluster.GroupID) bool {
	return slices.ContainsFunc(r.targets, func(t target) bool { return t.group == g })
}

// firstSlot returns the lowest slot of a set, or NumSlots if it is empty.
func firstSlot(slots cluster.SlotSet) int {
	for first := range slots.Ranges() {
		return int(first)
	}
	return cluster.NumSlots
}

// apart returns the index of the first operation whose slot is served elsewhere than that of
// ops[0], or 0 if there is none.
func (r *routes) apart(ops []Op) int {
	first, _ := r.to(ops[0].slot)
	return max(0, slices.IndexFunc(ops, func(op Op) bool {
		t, _ := r.to(op.slot)
		return t != first
	}))
}

// latestRoutes returns the routes of the coordinator's view. The driver may not have taken that
// view over yet. So code that would refuse a request because of n.routes looks here first.
func (n *Node) latestRoutes() *routes {
	r := n.routes.Load()
	if v := n.coord.View(); v.Version > r.version {
		return newRoutes(v)
	}
	return r
}

// names reports whether a node, at that address, is the primary of a group with slots.
func (r *routes) names(t target) bool {
	return slices.ContainsFunc(r.targets,
		func(o target) bool { return o.node == t.node && o.addr == t.addr })
}

// ownership is what this node has to know to serve a key at once: its reign and its slots. It is
// replaced as a whole (n.serving), and is nil while the node does not serve.
type ownership struct {
	reign    *insync.Term
	set      cluster.SlotSet
	slots    *slotMap // set, for quick tests
	writable *slotMap // slots, without those whose writes a split holds
	write    bool     // false while a hand-over holds all writes
}

// shardMask is a set of shards.
type shardMask [cluster.NumShards / 64]uint64

func shardsOf(recs []record.Record) (m shardMask) {
	for i := range recs {
		s := recs[i].Slot.Shard()
		m[s/64] |= 1 << (s % 64)
	}
	return m
}

// each calls f for each shard of the set, in ascending order.
func (m *shardMask) each(f func(cluster.Shard)) {
	for w, bits := range m {
		for i := 0; bits != 0; i, bits = i+1, bits>>1 {
			if bits&1 != 0 {
				f(cluster.Shard(w*64 + i))
			}
		}
	}
}

// membership returns the group that lists the member with that very store, and the member's entry
// in it.
func membership(v cluster.View, me cluster.MemberID) (cluster.Group, cluster.Member, bool) {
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
