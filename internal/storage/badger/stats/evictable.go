package stats

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// Evictable holds the stats of a shard's evictable entries, or a change in them.
type Evictable struct {
	Count, Bytes int64
	Expiring     int64
	Slots        *[cluster.SlotsPerShard]int64 // bytes in each slot; nil: there never was an entry
}

// Note notes that an entry has come (n is 1) or gone (n is -1).
func (c *Evictable) Note(key []byte, s layout.State, n int64) {
	if !s.Evictable {
		return
	}
	if c.Slots == nil {
		c.Slots = new([cluster.SlotsPerShard]int64)
	}
	c.Slots[layout.SlotOf(key)%cluster.SlotsPerShard] += n * int64(s.Size)
	c.Count += n
	c.Bytes += n * int64(s.Size)
	if s.ExpiresAt != 0 {
		c.Expiring += n
	}
}

func (c *Evictable) add(d *Evictable) {
	if d.Slots == nil {
		return
	}
	if c.Slots == nil {
		c.Slots = new([cluster.SlotsPerShard]int64)
	}
	for i, n := range d.Slots {
		c.Slots[i] += n
	}
	c.Count += d.Count
	c.Bytes += d.Bytes
	c.Expiring += d.Expiring
}

// DueItem returns the item of an entry in the index of expiries. The key of an evictable entry
// lacks SlotBit there, so that the flag takes no memory.
func DueItem(key []byte, s layout.State) Item {
	if s.Evictable {
		key = append(make([]byte, 0, 128), key...)
		key[0] &^= layout.SlotBit >> 8
	}
	return Item{uint64(s.ExpiresAt), string(key)}
}

// Evictable is for an item that DueItem has made.
func (a Item) Evictable() bool { return a.Key[0]&(layout.SlotBit>>8) == 0 }

// Slot returns the slot of the item's key.
func (a Item) Slot() cluster.Slot { return layout.SlotOf([]byte(a.Key[:layout.SlotSize])) }

// BytesIn returns the size of the evictable entries in the slots whose bits are set.
func (c *Evictable) BytesIn(slots uint64) (sum int64) {
	for i := 0; c.Slots != nil && i < len(c.Slots); i++ {
		sum += c.Slots[i] * int64(slots>>i&1)
	}
	return sum
}
