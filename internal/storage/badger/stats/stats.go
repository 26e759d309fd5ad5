package stats

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// Stored is the part of a shard's stats that cannot be counted again, or serves to verify the
// count. It is also in the database, and changes there in the same transactions as the data.
type Stored struct {
	Changed    cluster.LSN
	Horizon    cluster.LSN
	Generation uint64 // changes, and voids tokens, if content is replaced or dropped
	Entries    int64  // Open verifies it
	Tombstones int64  // likewise
}

// Shard is what the engine knows about a shard, at the sequence number at which readers read.
type Shard struct {
	Stored
	Live           int64 // bytes of encoded records, tombstones included
	TombstoneBytes int64
	DueIndex       Index // by expiry
	TombstoneIndex Index // tombstones by LSN
	Refill         *Refill
	Hidden         hidden
	Evictable      Evictable
}

// Store holds the stats of all shards and slots.
type Store struct {
	Shards [cluster.NumShards]Shard
	Counts [cluster.NumSlots]int32
}

// Changed returns the LSN of each shard's last change.
func (f *Store) Changed() (out storage.ShardLSNs) {
	for i := range f.Shards {
		out[i] = f.Shards[i].Changed
	}
	return out
}

// Horizons returns each shard's horizon.
func (f *Store) Horizons() (out storage.ShardLSNs) {
	for i := range f.Shards {
		out[i] = f.Shards[i].Horizon
	}
	return out
}

// Live returns the bytes of all encoded records, tombstones included.
func (f *Store) Live() (n int64) {
	for i := range f.Shards {
		n += f.Shards[i].Live
	}
	return n
}

// TombstoneBytes returns the bytes of all tombstones.
func (f *Store) TombstoneBytes() (n int64) {
	for i := range f.Shards {
		n += f.Shards[i].TombstoneBytes
	}
	return n
}

// Delta is what one or more transactions change in the stats. It is applied when readers begin to
// see these transactions.
type Delta struct {
	Shards       [cluster.NumShards]*shardDelta
	Used         []cluster.Shard        // the shards that are not nil
	Counts       map[cluster.Slot]int32 // the change in each slot where a key came to life or died
	CollectsBorn bool                   // born collects the keys that come to life
	Born         []string
	spare        []*shardDelta // empty ones, left by reset
}

type shardDelta struct {
	Changed      *cluster.LSN // nil: unchanged
	Horizon      *cluster.LSN
	Generation   *uint64
	entries      int64
	tombs        int64
	live         int64
	tombBytes    int64
	DueOps       []indexOp
	TombstoneOps []indexOp
	Hidden       hidden
	evictable    Evictable
	Emptied      bool // the shard is emptied first
	lazy         bool // too much changes in the indexes: they have to be filled again
}

// indexOp adds an item to an index or removes it.
type indexOp struct {
	Item
	add bool
}

// NewDelta returns an empty delta.
func NewDelta() *Delta {
	return &Delta{Counts: map[cluster.Slot]int32{}}
}

// Shard returns the changes of a shard, and counts the shard as used.
func (d *Delta) Shard(s cluster.Shard) *shardDelta {
	sd := d.Shards[s]
	if sd != nil {
		return sd
	}
	if n := len(d.spare) - 1; n >= 0 {
		sd, d.spare = d.spare[n], d.spare[:n]
	} else {
		sd = &shardDelta{}
	}
	d.Shards[s], d.Used = sd, append(d.Used, s)
	return sd
}

// Reset empties the delta, and keeps its memory for the shards.
func (d *Delta) Reset() {
	for _, s := range d.Used {
		*d.Shards[s] = shardDelta{}
		d.spare = append(d.spare, d.Shards[s])
		d.Shards[s] = nil
	}
	d.Used = d.Used[:0]
	if len(d.Counts) > 0 { // it may be large, and clear would cost that much each time
		d.Counts = map[cluster.Slot]int32{}
	}
	d.Born = nil
}

// gatherLimit is how many index operations a delta gathers for one shard. If there are more, the
// indexes are filled again instead. A run has fewer, unless it is one large batch.
const gatherLimit = 1 << 16

// Replace notes that a key has changed from one state to another.
func (d *Delta) Replace(key []byte, from, to layout.State) {
	slot := layout.SlotOf(key)
	sd := d.Shard(slot.Shard())
	switch lived, lives := from.Kind == layout.KindEntry, to.Kind == layout.KindEntry; {
	case layout.IsHidden(key):
		sd.Hidden.Note(key, from, -1)
		sd.Hidden.Note(key, to, +1)
	case lived && !lives:
		d.Counts[slot]--
	case lives && !lived:
		d.Counts[slot]++
		d.collect(key)
	}
	sd.count(key, from, -1)
	sd.count(key, to, +1)
	// Nobody knows where the indexes list a damaged entry.
	if from.Damaged || len(sd.DueOps)+len(sd.TombstoneOps) > gatherLimit {
		sd.giveUp()
	}
}

// NoteBorn tells the gaps of a key, as if it had come to life. It counts nothing.
func (d *Delta) NoteBorn(key []byte) {
	d.Counts[layout.SlotOf(key)] += 0
	d.collect(key)
}

func (d *Delta) collect(born []byte) {
	if !d.CollectsBorn {
		return
	}
	d.Born = append(d.Born, string(born))
	if len(d.Born) > gatherLimit { // live will forget the slots' gaps instead
		d.CollectsBorn, d.Born = false, nil
	}
}

// giveUp stops gathering index operations: the indexes will be filled again.
func (sd *shardDelta) giveUp() {
	sd.lazy = true
	sd.DueOps = nil
	sd.TombstoneOps = nil
}

func (sd *shardDelta) count(key []byte, s layout.State, n int64) {
	if s.Kind != layout.KindEntry && s.Kind != layout.KindTombstone {
		return
	}
	sd.live += n * int64(s.Size)
	if s.Kind == layout.KindTombstone {
		sd.tombs += n
		sd.tombBytes += n * int64(s.Size)
		if !sd.lazy {
			sd.TombstoneOps = append(sd.TombstoneOps, indexOp{
				Item{uint64(s.LSN), string(key)}, n > 0,
			})
		}
		return
	}
	sd.entries += n
	sd.evictable.Note(key, s, n)
	if s.ExpiresAt != 0 && !sd.lazy {
		sd.DueOps = append(sd.DueOps, indexOp{DueItem(key, s), n > 0})
	}
}

// Apply applies the delta to the stats.
func (f *Store) Apply(d *Delta) {
	for slot, n := range d.Counts {
		f.Counts[slot] += n
	}
	for _, s := range d.Used {
		sh, sd := &f.Shards[s], d.Shards[s]
		if sd.Emptied { // this also voids a pass that fills the indexes
			*sh = Shard{}
			clear(f.Counts[int(s)*cluster.SlotsPerShard:][:cluster.SlotsPerShard])
		}
		sd.applyStored(&sh.Stored)
		sh.Live += sd.live
		sh.Evictable.add(&sd.evictable)
		sh.Hidden.add(&sd.Hidden)
		sh.TombstoneBytes += sd.tombBytes
		if sh.Refill != nil {
			sh.Refill.note(sd)
		}
		if sd.lazy {
			sh.DueIndex.Forget()
			sh.TombstoneIndex.Forget()
			continue
		}
		sh.DueIndex.Apply(sd.DueOps)
		sh.TombstoneIndex.Apply(sd.TombstoneOps)
	}
}

// applyStored applies the part of the delta that is kept in the database.
func (sd *shardDelta) applyStored(sh *Stored) {
	if sd.Changed != nil {
		sh.Changed = *sd.Changed
	}
	if sd.Horizon != nil {
		sh.Horizon = *sd.Horizon
	}
	if sd.Generation != nil {
		sh.Generation = *sd.Generation
	}
	if sd.Emptied {
		sh.Entries, sh.Tombstones = 0, 0
	}
	sh.Entries += sd.entries
	sh.Tombstones += sd.tombs
}

// Apply adds and removes items, in the order of ops.
func (x *Index) Apply(ops []indexOp) {
	for _, op := range ops {
		if op.add {
			x.Add(op.Item)
		} else {
			x.remove(op.Item)
		}
	}
}

// SpentDue returns a shard whose index of expiries has to be filled again, or false if there is
// none. The caller holds the content's lock.
func (f *Store) SpentDue() (cluster.Shard, bool) {
	for i := range f.Shards {
		if _, _, spent := f.Shards[i].DueIndex.First(); spent {
			return cluster.Shard(i), true
		}
	}
	return 0, false
}

// Visible returns how many entries users see in the shard.
func (sh *Shard) Visible() int64 { return sh.Entries - sh.Hidden.Count }

// Refill is a pass over a shard that is under way.
type Refill struct {
	// What was committed since the pass began. The engine's lock protects it.
	DueOps, TombstoneOps []indexOp
	Void                 bool // there was too much to note
}

// maxNoted is how many changes a pass notes. If there are more, the pass is in vain.
const maxNoted = 1 << 18

// note notes what was committed.
func (f *Refill) note(sd *shardDelta) {
	f.Void = f.Void || sd.lazy || len(f.DueOps)+len(f.TombstoneOps) > maxNoted
	if f.Void {
		f.DueOps, f.TombstoneOps = nil, nil
		return
	}
	f.DueOps = append(f.DueOps, sd.DueOps...)
	f.TombstoneOps = append(f.TombstoneOps, sd.TombstoneOps...)
}
