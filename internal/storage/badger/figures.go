package badger

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// shardFigures is what the engine knows about a shard, at the sequence number at which readers
// read. The fields marked "kept" cannot be counted again, or serve to verify the count. They are
// also in the database, and change there in the same transactions as the data.
type shardFigures struct {
	changed    cluster.LSN // kept
	horizon    cluster.LSN // kept
	generation uint64      // kept; changes when content is replaced or dropped, which voids tokens
	entries    int64       // kept; Open verifies it
	tombs      int64       // kept; Open verifies it
	live       int64       // bytes of encoded records, tombstones included
	tombBytes  int64
	due        index // by expiry
	graves     index // tombstones by LSN
	filling    *filling
	hidden     hidden
	cached     cached
}

// figures are the figures of all shards and slots.
type figures struct {
	shards [cluster.NumShards]shardFigures
	counts [cluster.NumSlots]int32
}

func (f *figures) changed() (out storage.ShardLSNs) {
	for i := range f.shards {
		out[i] = f.shards[i].changed
	}
	return out
}

func (f *figures) horizons() (out storage.ShardLSNs) {
	for i := range f.shards {
		out[i] = f.shards[i].horizon
	}
	return out
}

func (f *figures) live() (n int64) {
	for i := range f.shards {
		n += f.shards[i].live
	}
	return n
}

func (f *figures) tombBytes() (n int64) {
	for i := range f.shards {
		n += f.shards[i].tombBytes
	}
	return n
}

// delta is what one or more transactions change in the figures. It is applied when readers begin to
// see these transactions.
type delta struct {
	shards [cluster.NumShards]*shardDelta
	used   []cluster.Shard        // the shards that are not nil
	counts map[cluster.Slot]int32 // the change in each slot where a key came to life or died
	tells  bool                   // born collects the keys that come to life
	born   []string
	spare  []*shardDelta // empty ones, left by reset
}

type shardDelta struct {
	changed    *cluster.LSN // nil: unchanged
	horizon    *cluster.LSN
	generation *uint64
	entries    int64
	tombs      int64
	live       int64
	tombBytes  int64
	due        []indexOp
	graves     []indexOp
	hidden     hidden
	cached     cached
	emptied    bool // the shard is emptied first
	lazy       bool // too much changes in the indexes: they have to be filled again
}

// indexOp adds an item to an index or removes it.
type indexOp struct {
	item
	add bool
}

func newDelta() *delta {
	return &delta{counts: map[cluster.Slot]int32{}}
}

func (d *delta) shard(s cluster.Shard) *shardDelta {
	sd := d.shards[s]
	if sd != nil {
		return sd
	}
	if n := len(d.spare) - 1; n >= 0 {
		sd, d.spare = d.spare[n], d.spare[:n]
	} else {
		sd = &shardDelta{}
	}
	d.shards[s], d.used = sd, append(d.used, s)
	return sd
}

// reset empties the delta, and keeps its memory for the shards.
func (d *delta) reset() {
	for _, s := range d.used {
		*d.shards[s] = shardDelta{}
		d.spare = append(d.spare, d.shards[s])
		d.shards[s] = nil
	}
	d.used = d.used[:0]
	if len(d.counts) > 0 { // it may be large, and clear would cost that much each time
		d.counts = map[cluster.Slot]int32{}
	}
	d.born = nil
}

// gatherLimit is how many index operations a delta gathers for one shard. If there are more, the
// indexes are filled again instead. A run has fewer, unless it is one large batch.
const gatherLimit = 1 << 16

// replace notes that a key has changed from one state to another.
func (d *delta) replace(key []byte, from, to layout.State) {
	slot := layout.SlotOf(key)
	sd := d.shard(slot.Shard())
	switch lived, lives := from.Kind == layout.KindEntry, to.Kind == layout.KindEntry; {
	case layout.IsHidden(key):
		sd.hidden.note(key, from, -1)
		sd.hidden.note(key, to, +1)
	case lived && !lives:
		d.counts[slot]--
	case lives && !lived:
		d.counts[slot]++
		if d.tells {
			d.born = append(d.born, string(key))
			if len(d.born) > gatherLimit { // live will forget the slots' gaps instead
				d.tells, d.born = false, nil
			}
		}
	}
	sd.count(key, from, -1)
	sd.count(key, to, +1)
	if len(sd.due)+len(sd.graves) > gatherLimit {
		sd.giveUp()
	}
}

// giveUp stops gathering index operations: the indexes will be filled again.
func (sd *shardDelta) giveUp() { sd.lazy, sd.due, sd.graves = true, nil, nil }

func (sd *shardDelta) count(key []byte, s layout.State, n int64) {
	if s.Kind != layout.KindEntry && s.Kind != layout.KindTombstone {
		return
	}
	sd.live += n * int64(s.Size)
	if s.Kind == layout.KindTombstone {
		sd.tombs += n
		sd.tombBytes += n * int64(s.Size)
		if !sd.lazy {
			sd.graves = append(sd.graves, indexOp{item{uint64(s.LSN), string(key)}, n > 0})
		}
		return
	}
	sd.entries += n
	sd.cached.note(key, s, n)
	if s.ExpiresAt != 0 && !sd.lazy {
		sd.due = append(sd.due, indexOp{dueItem(key, s), n > 0})
	}
}

// apply applies the delta to the figures.
func (f *figures) apply(d *delta) {
	for slot, n := range d.counts {
		f.counts[slot] += n
	}
	for _, s := range d.used {
		sh, sd := &f.shards[s], d.shards[s]
		if sd.emptied { // this also voids a pass that fills the indexes
			*sh = shardFigures{}
			clear(f.counts[int(s)*cluster.SlotsPerShard:][:cluster.SlotsPerShard])
		}
		sd.kept(sh)
		sh.live += sd.live
		sh.cached.add(&sd.cached)
		sh.hidden.add(&sd.hidden)
		sh.tombBytes += sd.tombBytes
		if sh.filling != nil {
			sh.filling.note(sd)
		}
		if sd.lazy {
			sh.due.forget()
			sh.graves.forget()
			continue
		}
		sh.due.apply(sd.due)
		sh.graves.apply(sd.graves)
	}
}

// kept applies the part of the delta that is kept in the database.
func (sd *shardDelta) kept(sh *shardFigures) {
	if sd.changed != nil {
		sh.changed = *sd.changed
	}
	if sd.horizon != nil {
		sh.horizon = *sd.horizon
	}
	if sd.generation != nil {
		sh.generation = *sd.generation
	}
	if sd.emptied {
		sh.entries, sh.tombs = 0, 0
	}
	sh.entries += sd.entries
	sh.tombs += sd.tombs
}

func (x *index) apply(ops []indexOp) {
	for _, op := range ops {
		if op.add {
			x.add(op.item)
		} else {
			x.remove(op.item)
		}
	}
}
