package statecache

import (
	"hash/maphash"
	"sync"

	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// Cache holds only what is committed. The caller reports each change with Put or Purged, or else
// calls Clear after it. The cache may keep a tombstone that was purged, so the caller compares its
// LSN with the horizon.
type Cache struct {
	seeds    [2]maphash.Seed
	maxSlots int // of a part
	parts    [numParts]part
}

const (
	numParts = 256

	// MaxBytes is the most that a cache takes. It then holds 1.8 million keys.
	MaxBytes = 48 << 20
	// lookupCost is about how many keys a pass reads in the time of one lookup.
	lookupCost = 8
)

// part holds the keys that share some bits of a hash. Its lock is the last to be taken.
type part struct {
	mu sync.Mutex
	table
	complete bool  // a key that is not here is absent
	filling  bool  // a pass is running, and no key has gone since it began
	misses   int64 // since the last pass began, or the cache was cleared
}

// New returns an empty cache that is not complete. It takes at most about so many bytes, and never
// more than MaxBytes.
func New(bytes int64) *Cache {
	return &Cache{
		seeds:    [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		maxSlots: max(minSlots, int(min(bytes, MaxBytes)/numParts/slotBytes)),
	}
}

// lock returns the part to which a key belongs, locked, and the key's tag.
func (k *Cache) lock(key []byte) (*part, tag) {
	second := maphash.Bytes(k.seeds[1], key)
	t := tag{maphash.Bytes(k.seeds[0], key), uint32(second >> 32)}
	p := &k.parts[second%numParts]
	p.mu.Lock()
	return p, t
}

// each calls f with each part, locked.
func (k *Cache) each(f func(*part)) {
	for i := range k.parts {
		p := &k.parts[i]
		p.mu.Lock()
		f(p)
		p.mu.Unlock()
	}
}

// Get returns the state of a key (with its slot). Only a tombstone has its LSN. If the cache cannot
// tell, the kind is KindUnknown.
func (k *Cache) Get(key []byte) layout.State {
	p, t := k.lock(key)
	defer p.mu.Unlock()
	if i, ok := p.find(t); ok {
		return p.state(i)
	}
	if p.complete {
		return layout.State{Kind: layout.KindNone}
	}
	p.misses++
	return layout.State{}
}

// Put notes the entry or the tombstone that was committed for a key.
func (k *Cache) Put(key []byte, st layout.State) {
	p, t := k.lock(key)
	defer p.mu.Unlock()
	if i, ok := p.find(t); ok {
		p.setState(i, st)
	} else {
		p.add(t, st, k.maxSlots)
	}
}

// add adds a key that is not here. If the part is full, another key goes.
func (p *part) add(t tag, st layout.State, maxSlots int) {
	if !p.makeRoom(maxSlots) {
		p.remove(p.random())
		p.complete, p.filling = false, false
	}
	p.insert(t, st)
}

// Purged notes that the tombstone of a key has gone.
func (k *Cache) Purged(key []byte) {
	p, t := k.lock(key)
	defer p.mu.Unlock()
	// During a pass the tombstone stays. Otherwise the pass could add what the key held before.
	if i, ok := p.find(t); ok && !p.filling && p.state(i).Kind == layout.KindTombstone {
		p.remove(i)
	}
}

// Clear drops everything and releases the memory. A pass that is running is in vain.
func (k *Cache) Clear() { k.clear(false) }

// Emptied is Clear for a database that has no keys. The cache is then complete.
func (k *Cache) Emptied() { k.clear(true) }

func (k *Cache) clear(complete bool) {
	k.each(func(p *part) {
		p.table, p.complete, p.filling, p.misses = table{}, complete, false, 0
	})
}

// WantsPass reports whether a pass over so many keys is worth it: they fit, and the lookups that
// the cache could not save have already cost as much.
func (k *Cache) WantsPass(keys int64) bool {
	misses := int64(0)
	k.each(func(p *part) { misses += p.misses })
	// Some parts get more keys than others.
	fits := keys <= int64(numParts*capacity(k.maxSlots))/10*9
	return fits && misses > 0 && misses*lookupCost >= keys
}

// Pass makes the cache complete, unless it is cleared meanwhile or the keys do not fit. read has to
// call add for each key, with a state that the key has had since Pass was called. Other methods may
// run meanwhile, but no second Pass.
func (k *Cache) Pass(read func(add func(key []byte, st layout.State)) error) error {
	k.each(func(p *part) { p.filling, p.misses = !p.complete, 0 })
	err := read(func(key []byte, st layout.State) {
		p, t := k.lock(key)
		defer p.mu.Unlock()
		if _, ok := p.find(t); !ok && p.filling { // what is here is at least as new
			p.add(t, st, k.maxSlots)
		}
	})
	k.each(func(p *part) {
		if p.filling && err == nil {
			p.complete, p.misses = true, 0
		}
		p.filling = false
	})
	return err
}
