package storage

import (
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
)

// Evicter is implemented by engines that can choose entries for eviction. They only choose: the
// primary appends the deletions. One goroutine at a time calls Victims, Sweep and Compact. The
// caller of any method holds no shard's lock.
type Evicter interface {
	// Budget returns the engine's limit.
	Budget() *Budget
	// Held returns how many bytes count against the limit, without staging stores. It is cheap.
	Held() int64
	// Usage tells what these bytes are used for. It looks at each shard.
	Usage() Usage
	// CouldFit reports whether size bytes could be reserved without the evictable entries of the
	// slots, and without tombstones and dead data. In doubt it says no. It looks at each shard.
	CouldFit(slots *SlotMask, size int) bool
	// Victims returns the evictable entries of the slots that should go next. want is how many bytes
	// the caller lacks; it may get more or fewer. It gets none only if there are none. Entries of one
	// shard stand together. On disk, the deletions must be committed before the next call.
	Victims(slots *SlotMask, want int64) ([]Victim, error)
	// Sweep frees what the deletion of the last victims has left behind.
	Sweep() error
	// Compact frees dead data until at most target bytes are held. It leaves a shard alone whose dead
	// bytes are at most percent of its live ones.
	Compact(target int64, percent int64) error
}

// SlotMask has a word for each shard, with a bit for each of its slots.
type SlotMask [cluster.NumShards]uint64

// Has reports whether the mask has a slot.
func (m *SlotMask) Has(s cluster.Slot) bool { return m[s.Shard()]>>(s%cluster.SlotsPerShard)&1 != 0 }

// Victim names a record that was chosen for eviction. Key must not be changed.
type Victim struct {
	Slot cluster.Slot
	Key  []byte
	LSN  cluster.LSN
}

// Usage divides the bytes of an engine's live records.
type Usage struct {
	Evictable  int64
	Tombstones int64
	Kept       int64 // all other records
	// ScanIndexes are no records. Held counts them, but they take no space from writers.
	ScanIndexes int64
}

// Budget is the limit of an engine. It wakes whoever frees space before the limit is reached.
type Budget struct {
	limit  int64
	caches atomic.Bool
	level  atomic.Int64 // of the alarm; 0: not set
	bell   chan struct{}
}

// NewBudget returns a budget of so many bytes. Zero means no limit.
func NewBudget(limit int64) *Budget {
	return &Budget{limit: max(0, limit), bell: make(chan struct{}, 1)}
}

// Limit returns the limit in bytes, or 0 if there is none.
func (b *Budget) Limit() int64 { return b.limit }

// SawEvictable notes that the engine has loaded, applied or staged an evictable entry.
func (b *Budget) SawEvictable() {
	if b.limit > 0 && !b.caches.Load() {
		b.caches.Store(true)
	}
}

// Caches reports whether the engine has a limit and has seen an evictable entry.
func (b *Budget) Caches() bool { return b.caches.Load() }

// FitsSync reports whether the base and the staging stores may hold so many bytes together.
//
// A full store must fit into an empty one with the same limit. It can be a little above the limit,
// and its copy is laid out differently. So a sync may exceed the limit by a sixteenth.
//
// A cache fills any limit, so a replica would never have space for a sync. It gets the limit three
// times: for the old data, for the new data, and for what changes during the sync.
func (b *Budget) FitsSync(bytes int64) bool {
	return b.limit == 0 || bytes-b.limit/16 <= b.limit || b.Caches() && bytes/3 <= b.limit
}

// Staged returns how many of the bytes in staging stores take space from writers. In a cache they
// come on top of the limit.
func (b *Budget) Staged(bytes int64) int64 {
	if bytes != 0 && b.Caches() {
		return 0
	}
	return bytes
}

// Alarm returns a channel that gets a value once a cache holds more than level bytes. It replaces
// the earlier alarm.
func (b *Budget) Alarm(level int64) <-chan struct{} {
	b.level.Store(level)
	return b.bell
}

// Holds tells the budget how many bytes the engine holds after a write. It never waits.
func (b *Budget) Holds(bytes int64) {
	if level := b.level.Load(); level != 0 && bytes > level && b.level.CompareAndSwap(level, 0) {
		select {
		case b.bell <- struct{}{}:
		default:
		}
	}
}
