package node

import (
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/state"
)

// SplitStatus is the part of Status that concerns splits. Package kv documents the fields.
type SplitStatus struct {
	Holds        cluster.GroupID
	HoldsEpoch   cluster.Epoch
	Splitting    cluster.SplitPlan
	Held         cluster.SlotSet
	GivenAway    []state.GivenSlots
	LeftoverKeys int64
}

// ShardBytes returns the size of the live entries in each shard.
func (n *Node) ShardBytes() [cluster.NumShards]int64 { return n.engine.ShardBytes() }

// hasSplit reports whether a group is one of the parts of a split.
func hasSplit(g cluster.Group) bool { return g.Copies > 0 }

func (op *operator) describeSplit(s *Status, g cluster.Group, r *insync.Term) {
	s.Splitting = cluster.SplitPlan{Slots: g.Splitting.Slots, To: slices.Clone(g.Splitting.To)}
	s.Held = op.state.Held.Of(r).Intersect(g.Slots)
	s.GivenAway = op.state.BarredSlots()
	if !hasSplit(g) || s.Holds != g.ID {
		return
	}
	for range 3 { // again if shards are dropped meanwhile
		shards := op.leftoverShards(g)
		known := op.leftover.Load()
		if known == nil || known.shards != shards {
			known = op.countLeftover(g, &shards)
		}
		s.LeftoverKeys, s.Engine.Entries = known.keys, max(op.engine.Stats().Entries-known.keys, 0)
		if known.keys == 0 || op.leftoverShards(g) == shards {
			op.leftover.Store(known)
			return
		}
	}
}

// leftover is the number of entries outside the group's slots. It is kept while their shards stay
// the same, because counting takes a lock for each slot.
type leftover struct {
	shards leftoverShards
	keys   int64
}

// leftoverShards describes the shards that hold something, and are not wholly the group's.
type leftoverShards [cluster.NumShards]struct {
	owned   uint64
	bytes   int64
	changed cluster.LSN
}

func (op *operator) leftoverShards(g cluster.Group) (out leftoverShards) {
	owned, changed := routing.NewSlotMap(g.Slots), op.engine.Changed()
	for i, bytes := range op.engine.ShardBytes() {
		if bytes > 0 && owned[i] != 1<<cluster.SlotsPerShard-1 {
			out[i].owned = owned[i]
			out[i].bytes = bytes
			out[i].changed = changed[i]
		}
	}
	return out
}

func (op *operator) countLeftover(g cluster.Group, shards *leftoverShards) *leftover {
	l := &leftover{shards: *shards}
	for i := range shards {
		if shards[i].bytes > 0 {
			l.keys += int64(op.holdsIn(cluster.Shard(i).Slots().Minus(g.Slots)))
		}
	}
	return l
}
