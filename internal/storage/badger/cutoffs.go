package badger

import (
	"bytes"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// cutoffCache holds the cutoffs that Current has read in one shard. Each write with a receipt reads
// the cutoff of its slot, which changes only every few seconds. All methods but clear need the
// shard's lock.
type cutoffCache struct {
	slots atomic.Pointer[[cluster.SlotsPerShard]cachedCutoff] // nil until the first read
}

type cachedCutoff struct {
	known bool
	lsn   cluster.LSN // 0: the slot has no cutoff
	value [8]byte
}

// placeOf returns where the entry of a key belongs, or nil if the key is not that of a cutoff. The
// caller asks before it reads the database. If clear runs meanwhile, the place is no longer part of
// the cache.
func (k *cutoffCache) placeOf(key []byte) *cachedCutoff {
	if !isCutoff(key) {
		return nil
	}
	slots := k.slots.Load()
	if slots == nil {
		slots = new([cluster.SlotsPerShard]cachedCutoff)
		k.slots.Store(slots)
	}
	return &slots[layout.SlotOf(key)%cluster.SlotsPerShard]
}

// changes drops what a change of the log outdates.
func (k *cutoffCache) changes(ch *layout.Change) {
	if ch.Empties {
		k.clear()
	} else if slots := k.slots.Load(); slots != nil && isCutoff(ch.Key) {
		slots[layout.SlotOf(ch.Key)%cluster.SlotsPerShard].known = false
	}
}

func (k *cutoffCache) clear() { k.slots.Store(nil) }

func isCutoff(key []byte) bool { return record.IsCutoff(layout.SlotOf(key), key[layout.SlotSize:]) }

// set notes what was read. It leaves out a tombstone, because that may go without a record.
func (c *cachedCutoff) set(e storage.Entry, kind layout.Kind) {
	switch {
	case kind == layout.KindNone:
		*c = cachedCutoff{known: true}
	case kind == layout.KindEntry && e.LSN > 0 && len(e.Value) == len(c.value):
		*c = cachedCutoff{known: true, lsn: e.LSN, value: [8]byte(e.Value)}
	}
}

func (c *cachedCutoff) entry(key []byte) (storage.Entry, bool) {
	if c.lsn == 0 {
		return storage.Entry{}, false
	}
	return storage.Entry{Key: key, Value: bytes.Clone(c.value[:]), LSN: c.lsn}, true
}
