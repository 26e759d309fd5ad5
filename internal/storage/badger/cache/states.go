package cache

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// The state cache remembers what the keys of the disk engine hold: the size and expiry of an
// entry, or the size and LSN of a tombstone. So a write learns what it replaces without a lookup in
// the database, which would search its memtables and several tables.
//
// A key takes 16 bytes, and 8 more if entries expire or are deleted. Keys are told apart by 104
// bits of hashes, whose seeds are random and secret.
//
// While the cache has all keys of a shard it is complete for that, and also knows that a key is
// absent. That ends when it has to displace a key, or is cleared. A pass over the shard makes it
// complete again. So the writes of one tenant do not pay for reading the keys of all others.

// States holds only what is committed. The caller reports each change with Put or Purged, or else
// calls Clear after it. The cache may keep a tombstone that was purged, so the caller compares its
// LSN with the horizon.
type States struct {
	seeds    [2]maphash.Seed
	maxSlots atomic.Int64 // of a part
	parts    [stateParts]statePart

	// misses counts for each shard since its last pass began, or the cache was cleared.
	misses [cluster.NumShards]atomic.Int64
	missed chan struct{}
}

const (
	stateParts = 256

	// MaxStateBytes is the most that a cache takes. It then holds 9.7 million keys.
	MaxStateBytes = 256 << 20
	// lookupCost is about how many keys a pass reads in the time of one lookup.
	lookupCost = 8
	// bulkWeight is how many misses one of bulk work counts as, because more of them will follow.
	bulkWeight = 4
	// manyMisses is after how many misses in a shard Missed tells of them.
	manyMisses = 1024
)

// statePart holds the keys that share some bits of a hash. Its lock is the last to be taken.
type statePart struct {
	mu sync.Mutex
	stateTable
	complete shardSet // a key of these that is not here is absent
	filling  bool     // a pass is running, and no key has gone since it began
}

// shardSet has a bit for each shard.
type shardSet [cluster.NumShards / 64]uint64

func (s *shardSet) has(shard cluster.Shard) bool { return s[shard/64]>>(shard%64)&1 != 0 }
func (s *shardSet) add(shard cluster.Shard)      { s[shard/64] |= 1 << (shard % 64) }

// NewStates returns an empty cache that is not complete. It takes at most about so many bytes, and
// never more than MaxStateBytes.
func NewStates(bytes int64) *States {
	k := &States{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
	k.missed = make(chan struct{}, 1)
	k.Limit(bytes)
	return k
}

// Limit changes how many bytes the cache may take. A part that has more is cleared.
func (k *States) Limit(bytes int64) {
	slots := max(minSlots, min(bytes, MaxStateBytes)/stateParts/slotBytes)
	k.maxSlots.Store(slots)
	k.each(func(p *statePart) {
		if int64(len(p.slots)) > slots {
			p.clear(shardSet{})
		}
	})
}

// Bytes returns how much memory the cache takes.
func (k *States) Bytes() (bytes int64) {
	k.each(func(p *statePart) {
		bytes += int64(len(p.slots)*(slotBytes-extraBytes) + len(p.extra)*extraBytes)
	})
	return bytes
}

func (k *States) partSlots() int { return int(k.maxSlots.Load()) }

// lock returns the part to which a key belongs, locked, and the key's tag.
func (k *States) lock(key []byte) (*statePart, tag) {
	second := maphash.Bytes(k.seeds[1], key)
	t := tag{maphash.Bytes(k.seeds[0], key), uint32(second >> 32)}
	p := &k.parts[second%stateParts]
	p.mu.Lock()
	return p, t
}

// each calls f with each part, locked.
func (k *States) each(f func(*statePart)) {
	for i := range k.parts {
		p := &k.parts[i]
		p.mu.Lock()
		f(p)
		p.mu.Unlock()
	}
}

// Get returns the state of a key (with its slot). Only a tombstone has its LSN. If the cache cannot
// tell, the kind is KindUnknown.
func (k *States) Get(key []byte) layout.State { return k.get(key, 1) }

// Replaced is Get for the key of a change.
func (k *States) Replaced(ch *layout.Change) layout.State {
	if ch.Bulk {
		return k.get(ch.Key, bulkWeight)
	}
	return k.Get(ch.Key)
}

func (k *States) get(key []byte, weight int64) layout.State {
	state := k.Peek(key)
	if state.Kind != layout.KindUnknown {
		return state
	}
	if k.misses[layout.SlotOf(key).Shard()].Add(weight)%manyMisses < weight {
		select {
		case k.missed <- struct{}{}:
		default:
		}
	}
	return state
}

// Missed gets a value when Get has often failed in one shard, so that a pass may be worth it.
func (k *States) Missed() <-chan struct{} { return k.missed }

// Peek is Get for a caller for whose sake no pass is worth it.
func (k *States) Peek(key []byte) layout.State {
	p, t := k.lock(key)
	defer p.mu.Unlock()
	if i, ok := p.find(t); ok {
		return p.state(i)
	}
	if p.complete.has(layout.SlotOf(key).Shard()) {
		return layout.State{Kind: layout.KindNone}
	}
	return layout.State{}
}

// Put notes the entry or the tombstone that was committed for a key.
func (k *States) Put(key []byte, st layout.State) {
	p, t := k.lock(key)
	defer p.mu.Unlock()
	if i, ok := p.find(t); ok {
		p.setState(i, st)
	} else {
		p.add(t, st, k.partSlots())
	}
}

// add adds a key that is not here. If the part is full, another key goes.
func (p *statePart) add(t tag, st layout.State, maxSlots int) {
	if !p.makeRoom(maxSlots) {
		p.remove(p.random())
		p.complete, p.filling = shardSet{}, false
	}
	p.insert(t, st)
}

// Purged notes that the tombstone of a key has gone.
func (k *States) Purged(key []byte) {
	p, t := k.lock(key)
	defer p.mu.Unlock()
	// During a pass the tombstone stays. Otherwise the pass could add what the key held before.
	if i, ok := p.find(t); ok && !p.filling && p.state(i).Kind == layout.KindTombstone {
		p.remove(i)
	}
}

// Clear drops everything and releases the memory. A pass that is running is in vain.
func (k *States) Clear() { k.clear(shardSet{}) }

// Emptied is Clear for a database that has no keys. The cache is then complete.
func (k *States) Emptied() {
	var all shardSet
	for s := range cluster.NumShards {
		all.add(cluster.Shard(s))
	}
	k.clear(all)
}

func (k *States) clear(complete shardSet) {
	k.each(func(p *statePart) { p.clear(complete) })
	for s := range k.misses {
		k.misses[s].Store(0)
	}
}

func (p *statePart) clear(complete shardSet) {
	p.stateTable = stateTable{}
	p.complete = complete
	p.filling = false
}

// Fits reports whether the cache has room for so many keys.
func (k *States) Fits(keys int64) bool {
	// Some parts get more keys than others.
	return keys <= int64(stateParts*capacity(k.partSlots()))/10*9
}

// WantsPass reports whether the lookups in a shard have cost as much as a pass over its keys would.
// Those of bulk work count with bulkWeight.
func (k *States) WantsPass(s cluster.Shard, keys int64) bool {
	misses := k.misses[s].Load()
	return misses > 0 && misses*lookupCost >= keys
}

// Pass makes the cache complete for a shard, unless it is cleared meanwhile or the keys do not fit.
// read has to call add for each key of the shard, with a state that the key has had since Pass was
// called. Other methods may run meanwhile, but no second Pass.
func (k *States) Pass(
	s cluster.Shard, read func(add func(key []byte, st layout.State)) error,
) error {
	k.misses[s].Store(0)
	k.each(func(p *statePart) { p.filling = !p.complete.has(s) })
	err := read(func(key []byte, st layout.State) {
		p, t := k.lock(key)
		defer p.mu.Unlock()
		if _, ok := p.find(t); !ok && p.filling { // what is here is at least as new
			p.add(t, st, k.partSlots())
		}
	})
	k.each(func(p *statePart) {
		if p.filling && err == nil {
			p.complete.add(s)
		}
		p.filling = false
	})
	if err == nil { // the misses during the pass must not cause another
		k.misses[s].Store(0)
	}
	return err
}
