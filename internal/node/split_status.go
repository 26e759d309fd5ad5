package node

import (
	"slices"

	"github.com/hessonite/kv/cluster"
)

// SplitStatus is the part of Status that concerns splits. Package kv documents the fields.
type SplitStatus struct {
	Holds        cluster.GroupID
	Splitting    cluster.SplitPlan
	Held         cluster.SlotSet
	GivenAway    []GivenSlots
	LeftoverKeys int64
}

// GivenSlots names the group that has the data of some slots.
type GivenSlots struct {
	Slots cluster.SlotSet
	To    cluster.GroupID
}

// ShardBytes returns the size of the live entries in each shard.
func (n *Node) ShardBytes() [cluster.NumShards]int64 { return n.engine.ShardBytes() }

// hasSplit reports whether a group is one of the parts of a split.
func hasSplit(g cluster.Group) bool { return g.Copies > 0 }

func (n *Node) describeSplit(s *Status, g cluster.Group, r *reign) {
	s.Splitting = cluster.SplitPlan{Slots: g.Splitting.Slots, To: slices.Clone(g.Splitting.To)}
	s.Held = n.held.of(r).Intersect(g.Slots)
	s.GivenAway = n.barredSlots()
	if !hasSplit(g) || s.Holds != g.ID {
		return
	}
	bytes, owned := n.engine.ShardBytes(), newSlotMap(g.Slots)
	for i, size := range bytes {
		if size > 0 && owned[i] != 1<<cluster.SlotsPerShard-1 {
			s.LeftoverKeys += int64(n.holdsIn(cluster.Shard(i).Slots().Minus(g.Slots)))
		}
	}
	// Count anew, and subtract nothing: the other shards may have been dropped meanwhile.
	if s.LeftoverKeys == 0 {
		s.Engine.Entries = n.engine.Stats().Entries
		return
	}
	s.Engine.Entries = 0
	for shard := range g.Slots.Shards() {
		if bytes[shard] > 0 {
			s.Engine.Entries += int64(n.holdsIn(shard.Slots().Intersect(g.Slots)))
		}
	}
}
