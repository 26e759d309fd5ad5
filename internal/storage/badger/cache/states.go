package cache

import (
	"hash/maphash"
	"sync"
	"sync/atomic"

	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// The state cache remembers what the keys of the disk engine hold: the size and expiry of an
// entry, or the size and LSN of a tombstone. So a write learns what it replaces without a lookup in
// the database, which would search its memtables and several tables.
//
// A key takes 16 bytes, and 8 more if entries expire or are deleted. Keys are told apart by 104
// bits of hashes, whose seeds are random and secret.
//
// While the cache has all keys it is complete, and also knows that a key is absent. That ends when
// it has to displace a key, or is cleared. A pass over all keys makes it complete again.

// States holds only what is committed. The caller reports each change with Put or Purged, or else
// calls Clear after it. The cache may keep a tombstone that was purged, so the caller compares its
// LSN with the horizon.
type States struct {
	seeds    [2]maphash.Seed
	maxSlots atomic.Int64 // of a part
	parts    [stateParts]statePart
}

const (
	stateParts = 256

	// MaxStateBytes is the most that a cache takes. It then holds 9.7 million keys.
	MaxStateBytes = 256 << 20
	// lookupCost is about how many keys a pass reads in the time of one lookup.
	lookupCost = 8
)

// statePart holds the keys that share some bits of a hash. Its lock is the last to be taken.
type statePart struct {
	mu sync.Mutex
	stateTable
	complete bool  // a key that is not here is absent
	filling  bool  // a pass is running, and no key has gone since it began
	misses   int64 // since the last pass began, or the cache was cleared
}

// NewStates returns an empty cache that is not complete. It takes at most about so many bytes, and
// never more than MaxStateBytes.
func NewStates(bytes int64) *States {
	k := &States{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
	k.Limit(bytes)
	return k
}

// Limit changes how many bytes the cache may take. A part that has more is cleared.
func (k *States) Limit(bytes int64) {
	slots := max(minSlots, min(bytes, MaxStateBytes)/stateParts/slotBytes)
	k.maxSlots.Store(slots)
	k.each(func(p *statePart) {
		if int64(len(p.slots)) > slots {
			p.clear(false)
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

// Peek is Get for a caller for whose sake no pass is worth it.
func (k *States) Peek(key []byte) layout.State { return k.get(key, 0) }

func (k *States) get(key []byte, miss int64) layout.State {
	p, t := k.lock(key)
	defer p.mu.Unlock()
	if i, ok := p.find(t); ok {
		return p.state(i)
	}
	if p.complete {
		return layout.State{Kind: layout.KindNone}
	}
	p.misses += miss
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
		p.complete, p.filling = false, false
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
func (k *States) Clear() { k.clear(false) }

// Emptied is Clear for a database that has no keys. The cache is then complete.
func (k *States) Emptied() { k.clear(true) }

func (k *States) clear(complete bool) {
	k.each(func(p *statePart) { p.clear(complete) })
}

func (p *statePart) clear(complete bool) {
	p.stateTable = stateTable{}
	p.complete = complete
	p.filling = false
	p.misses = 0
}

// WantsPass reports whether a pass over so many keys is worth it: they fit, and the lookups that
// the cache could not save have already cost as much.
func (k *States) WantsPass(keys int64) bool {
	misses := int64(0)
	k.each(func(p *statePart) { misses += p.misses })
	// Some parts get more keys than others.
	fits := keys <= int64(stateParts*capacity(k.partSlots()))/10*9
	return fits && misses > 0 && misses*lookupCost >= keys
}

// Pass makes the cache complete, unless it is cleared meanwhile or the keys do not fit. read has to
// call add for each key, with a state that the key has had since Pass was called. Other methods may
// run meanwhile, but no second Pass.
func (k *States) Pass(read func(add func(key []byte, st layout.State)) error) error {
	k.each(func(p *statePart) { p.filling, p.misses = !p.complete, 0 })
	err := read(func(key []byte, st layout.State) {
		p, t := k.lock(key)
		defer p.mu.Unlock()
		if _, ok := p.find(t); !ok && p.filling { // what is here is at least as new
			p.add(t, st, k.partSlots())
		}
	})
	k.each(func(p *statePart) {
		if p.filling && err == nil {
			p.complete, p.misses = true, 0
		}
		p.filling = false
	})
	return err
}
