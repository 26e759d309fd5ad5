package stats

import (
	"encoding/binary"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// The encoding of what a pass over all keys would count: a format byte, the shards, and the count
// of each slot. All numbers are unsigned varints. A shard has:
//
//   - the numbers of Shard.numbers, and its flags
//   - how many slots have a period of receipts, and for each its number and both times
//   - how many intents and decisions it has, and for each its slot and key
//   - with hasEvictable, the evictable bytes of each slot
//
// The indexes are left out. Passes fill them when they are needed.
const (
	mayExpire = 1 << iota
	sawTxn
	hasEvictable
)

func (sh *Shard) numbers() []*int64 {
	h, e := &sh.Hidden, &sh.Evictable
	return []*int64{&sh.Entries, &sh.Tombstones, &sh.Live, &sh.TombstoneBytes,
		&h.Count, &h.Bytes, &h.Markers, &h.Receipts, &h.Deleted, &e.Count, &e.Bytes, &e.Expiring}
}

// AppendCounted appends all stats that a pass over the keys would find.
func (f *Store) AppendCounted(b []byte) []byte {
	b = append(b, layout.MetaFormat)
	for i := range f.Shards {
		b = f.Shards[i].appendCounted(b)
	}
	for _, n := range f.Counts {
		b = binary.AppendUvarint(b, uint64(n))
	}
	return b
}

func (sh *Shard) appendCounted(b []byte) []byte {
	put := func(numbers ...int64) {
		for _, n := range numbers {
			b = binary.AppendUvarint(b, uint64(n))
		}
	}
	for _, n := range sh.numbers() {
		put(*n)
	}
	flags := int64(0)
	if _, some, spent := sh.DueIndex.First(); some || spent {
		flags |= mayExpire
	}
	if sh.Hidden.SawTxn {
		flags |= sawTxn
	}
	if sh.Evictable.Slots != nil {
		flags |= hasEvictable
	}
	put(flags, int64(len(sh.Hidden.Periods)))
	for slot, p := range sh.Hidden.Periods {
		put(int64(slot), p.First, p.Last)
	}
	put(int64(len(sh.Hidden.Txns)))
	for _, k := range sh.Hidden.Txns.AppendKeys(nil) {
		put(int64(k.Slot), int64(len(k.Key)))
		b = append(b, k.Key...)
	}
	if sh.Evictable.Slots != nil {
		put(sh.Evictable.Slots[:]...)
	}
	return b
}

// DecodeCounted returns the stats that AppendCounted has encoded.
func DecodeCounted(b []byte) (*Store, error) {
	f, d := new(Store), layout.Decoder{Rest: b}
	d.Format()
	for i := range f.Shards {
		f.Shards[i].decodeCounted(&d, cluster.Shard(i))
	}
	for i := range f.Counts {
		f.Counts[i] = int32(d.Uint())
	}
	return f, d.End("counts")
}

func (sh *Shard) decodeCounted(d *layout.Decoder, shard cluster.Shard) {
	slot := func() cluster.Slot {
		n := d.Uint()
		if n/cluster.SlotsPerShard != uint64(shard) {
			d.Fail("slot %d in shard %d", n, shard)
			return 0
		}
		return cluster.Slot(n)
	}
	for _, n := range sh.numbers() {
		*n = int64(d.Uint())
	}
	flags := d.Uint()
	if flags&mayExpire != 0 {
		sh.DueIndex.Forget()
	}
	if sh.Tombstones > 0 {
		sh.TombstoneIndex.Forget()
	}
	sh.Hidden.SawTxn = flags&sawTxn != 0
	for n := d.Uint(); n > 0 && d.Err == nil; n-- {
		sh.Hidden.widen(slot(), Period{int64(d.Uint()), int64(d.Uint())})
	}
	for n := d.Uint(); n > 0 && d.Err == nil; n-- {
		if !sh.Hidden.Txns.Note(slot(), d.Bytes(), +1) {
			d.Fail("a key of no transaction")
		}
	}
	if flags&hasEvictable != 0 && d.Err == nil {
		sh.Evictable.Slots = new([cluster.SlotsPerShard]int64)
		for i := range sh.Evictable.Slots {
			sh.Evictable.Slots[i] = int64(d.Uint())
		}
	}
}
