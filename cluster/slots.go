package cluster

// NumSlots is the number of hash slots, 0 to 16383, as in Redis Cluster.
const NumSlots = 16384

// SlotsPerShard is the number of adjacent slots in a shard.
const SlotsPerShard = 64

// NumShards is the number of shards, the same in every node.
const NumShards = NumSlots / SlotsPerShard

// Slot is a hash slot, 0 to 16383.
type Slot uint16

// Shard is a run of SlotsPerShard adjacent slots. It is the unit of locking, of staging and of a
// checkpoint stream.
type Shard uint8

// Shard returns the shard of the slot.
func (s Slot) Shard() Shard { return Shard(s / SlotsPerShard) }

// Slots returns the slots of the shard.
func (s Shard) Slots() SlotSet {
	first := Slot(s) * SlotsPerShard
	return Slots(first, first+SlotsPerShard-1)
}
