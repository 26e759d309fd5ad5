package routing

import (
	"math/bits"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

// SlotMap is a set of slots, with one word for each shard.
type SlotMap [cluster.NumShards]uint64

// NewSlotMap returns the map of a set.
func NewSlotMap(s cluster.SlotSet) *SlotMap {
	var m SlotMap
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

// Has reports whether the map contains a slot.
func (m *SlotMap) Has(s cluster.Slot) bool {
	return m[s/cluster.SlotsPerShard]&(1<<(s%cluster.SlotsPerShard)) != 0
}

// Any reports whether the map contains a slot of the set.
func (m *SlotMap) Any(s cluster.SlotSet) bool {
	for slot := range s.All() {
		if m.Has(slot) {
			return true
		}
	}
	return false
}

// FirstSlot returns the lowest slot of a set, or NumSlots if it is empty.
func FirstSlot(slots cluster.SlotSet) int {
	for first := range slots.Ranges() {
		return int(first)
	}
	return cluster.NumSlots
}

// ShardMask is a set of shards.
type ShardMask [cluster.NumShards / 64]uint64

// ShardsOf returns the shards of the records.
func ShardsOf(recs []record.Record) (m ShardMask) {
	for i := range recs {
		m.Add(recs[i].Slot.Shard())
	}
	return m
}

// Add adds a shard to the set.
func (m *ShardMask) Add(s cluster.Shard) { m[s/64] |= 1 << (s % 64) }

// Each calls f for each shard of the set, in ascending order.
func (m *ShardMask) Each(f func(cluster.Shard)) {
	for w, word := range m {
		for ; word != 0; word &= word - 1 {
			f(cluster.Shard(w*64 + bits.TrailingZeros64(word)))
		}
	}
}

// Set is the reverse of NewSlotMap.
func (m *SlotMap) Set() cluster.SlotSet { return m.setOf(0, cluster.NumSlots-1) }

// setOf joins halves, so that scattered slots do not take quadratic time.
func (m *SlotMap) setOf(first, last cluster.Slot) cluster.SlotSet {
	for s := first; s < last; s++ {
		if m.Has(s) != m.Has(last) {
			mid := first + (last-first)/2
			return m.setOf(first, mid).Union(m.setOf(mid+1, last))
		}
	}
	if m.Has(last) {
		return cluster.Slots(first, last)
	}
	return cluster.SlotSet{}
}

// HasAll reports whether the map contains the slots of all records.
func HasAll(m *SlotMap, recs []record.Record) bool {
	for i := range recs {
		if !m.Has(recs[i].Slot) {
			return false
		}
	}
	return true
}
