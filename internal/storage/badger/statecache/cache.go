package statecache

import (
	"hash/maphash"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// Cache remembers the entries that were written last. It holds what a change has to know about the
// entry that it replaces: size and expiry. So most writes to keys that are written often need no
// lookup in the database, which would search its memtables and several tables.
//
// It holds only committed entries: pends has the changes that are still pending. It changes only
// when a run is committed. A purge may remove a tombstone that is still here, so the caller
// compares its LSN with the horizon. When the content changes in another way, all is forgotten.
//
// Keys are told apart by 128 bits of hashes, whose seeds are random and secret. The size is
// bounded: 64 parts of 512 sets of 232 bytes, 7.6 MB. Open fills it, and it is released when
// nothing was written for some time.
type Cache struct {
	seeds [2]maphash.Seed
	parts [numParts]part
}

const (
	numParts = 64
	maxSets  = 512 // of a part; the number of sets is always a power of two
	ways     = 8

	evictableBit = 1 << 31 // in the size of an evictable entry
	tombstoneBit = 1 << 30 // in the size of a tombstone
)

// part has a lock of its own, which is the last to be taken: the caller holds the lock of a
// shard's pends, or none.
type part struct {
	mu   sync.Mutex
	sets []set
}

// set holds keys that have the same place in a part. A size of 0 marks a free place.
type set struct {
	hash  [ways]uint64
	check [ways]uint64
	due   [ways]int64 // of a tombstone: its LSN
	size  [ways]uint32
	next  uint32 // which place is replaced next, when all are taken
}

// hashes holds a key's hashes.
type hashes struct{ hash, check uint64 }

// New returns an empty cache.
func New() *Cache {
	return &Cache{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

func (k *Cache) key(key []byte) hashes {
	return hashes{maphash.Bytes(k.seeds[0], key), maphash.Bytes(k.seeds[1], key)}
}

// part returns the part to which a key belongs, locked.
func (k *Cache) part(key hashes) *part {
	p := &k.parts[key.hash%numParts]
	p.mu.Lock()
	return p
}

// set returns the set to which a key belongs. The part must not be empty.
func (p *part) set(key hashes) *set {
	return &p.sets[key.hash/numParts%uint64(len(p.sets))]
}

// find returns the index of a key, or -1.
func (s *set) find(key hashes) int {
	for i, h := range s.hash {
		if h == key.hash && s.check[i] == key.check && s.size[i] != 0 {
			return i
		}
	}
	return -1
}

// free returns the index of a free place, or -1.
func (s *set) free() int {
	for i, size := range s.size {
		if size == 0 {
			return i
		}
	}
	return -1
}

// Get returns the state of a key (with its slot). Only a tombstone has its LSN. If the key is not
// here, the kind is KindUnknown.
func (k *Cache) Get(key []byte) layout.State {
	h := k.key(key)
	p := k.part(h)
	defer p.mu.Unlock()
	if len(p.sets) == 0 {
		return layout.State{}
	}
	s := p.set(h)
	i := s.find(h)
	if i < 0 {
		return layout.State{}
	}
	return s.state(i)
}

func (s *set) state(i int) layout.State {
	if s.size[i]&tombstoneBit != 0 {
		return layout.State{
			Kind: layout.KindTombstone, LSN: cluster.LSN(s.due[i]),
			Size: int(s.size[i] &^ tombstoneBit),
		}
	}
	return layout.State{
		Kind: layout.KindEntry, ExpiresAt: s.due[i],
		Size: int(s.size[i] &^ evictableBit), Evictable: s.size[i]&evictableBit != 0,
	}
}

// Put notes the entry or the tombstone that was committed for a key.
func (k *Cache) Put(key []byte, st layout.State) {
	h := k.key(key)
	p := k.part(h)
	defer p.mu.Unlock()
	p.put(h, st)
}

// Fill adds an entry that Open has found, if there is space. So the first write to that key needs
// no lookup.
func (k *Cache) Fill(key []byte, st layout.State) {
	h := k.key(key)
	p := k.part(h)
	defer p.mu.Unlock()
	if _, i := p.place(h); i >= 0 {
		p.put(h, st)
	}
}

// place returns the set of a key and its index there. For a new key that is a free place, or -1 if
// there is none.
func (p *part) place(key hashes) (*set, int) {
	if len(p.sets) == 0 {
		p.sets = make([]set, 1)
	}
	s := p.set(key)
	i := s.find(key)
	if i < 0 {
		i = s.free()
	}
	for i < 0 && len(p.sets) < maxSets {
		p.grow()
		s = p.set(key)
		i = s.free()
	}
	return s, i
}

func (p *part) put(key hashes, st layout.State) {
	s, i := p.place(key)
	if i < 0 {
		i = int(s.next % ways)
		s.next++
	}
	s.hash[i], s.check[i], s.due[i], s.size[i] = key.hash, key.check, st.ExpiresAt, uint32(st.Size)
	if st.Kind == layout.KindTombstone {
		s.due[i], s.size[i] = int64(st.LSN), s.size[i]|tombstoneBit
	} else if st.Evictable {
		s.size[i] |= evictableBit
	}
}

// grow doubles the number of sets. The keys of one set are spread over two, so there is space.
func (p *part) grow() {
	old := p.sets
	p.sets = make([]set, 2*len(old))
	for n := range old {
		for i, size := range old[n].size {
			if size != 0 {
				key := hashes{old[n].hash[i], old[n].check[i]}
				p.put(key, old[n].state(i))
			}
		}
	}
}

// Clear drops everything and releases the memory.
func (k *Cache) Clear() {
	for i := range k.parts {
		p := &k.parts[i]
		p.mu.Lock()
		p.sets = nil
		p.mu.Unlock()
	}
}
