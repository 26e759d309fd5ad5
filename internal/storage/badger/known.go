package badger

import (
	"hash/maphash"
	"sync"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// known remembers the entries that were written last. It holds what a change has to know about the
// entry that it replaces: size and expiry. So most writes to keys that are written often need no
// lookup in the database, which would search its memtables and several tables.
//
// It holds only committed entries: pends has the changes that are still pending. It holds no
// tombstones, because a purge may remove them. So it changes only when a run is committed. When the
// content changes in any other way, everything here is forgotten.
//
// Keys are told apart by 128 bits of hashes, whose seeds are random and secret. The size is
// bounded: 64 parts of 512 sets of 232 bytes, 7.6 MB. Open fills it, and it is released when
// nothing was written for some time.
type known struct {
	seeds [2]maphash.Seed
	parts [knownParts]knownPart
}

const (
	knownParts   = 64
	knownMaxSets = 512 // of a part; the number of sets is always a power of two
	knownWays    = 8

	knownEvictable = 1 << 31 // in the size of an evictable entry
)

// knownPart has a lock of its own, which is the last to be taken: the caller holds the lock of a
// shard's pends, or none.
type knownPart struct {
	mu   sync.Mutex
	sets []knownSet
}

// knownSet holds keys that have the same place in a part. A size of 0 marks a free place.
type knownSet struct {
	hash  [knownWays]uint64
	check [knownWays]uint64
	due   [knownWays]int64
	size  [knownWays]uint32
	next  uint32 // which place is replaced next, when all are taken
}

// knownKey holds a key's hashes.
type knownKey struct{ hash, check uint64 }

func newKnown() *known {
	return &known{seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

func (k *known) key(key []byte) knownKey {
	return knownKey{maphash.Bytes(k.seeds[0], key), maphash.Bytes(k.seeds[1], key)}
}

// part returns the part to which a key belongs, locked.
func (k *known) part(key knownKey) *knownPart {
	p := &k.parts[key.hash%knownParts]
	p.mu.Lock()
	return p
}

// set returns the set to which a key belongs. The part must not be empty.
func (p *knownPart) set(key knownKey) *knownSet {
	return &p.sets[key.hash/knownParts%uint64(len(p.sets))]
}

// find returns the index of a key, or -1.
func (s *knownSet) find(key knownKey) int {
	for i, h := range s.hash {
		if h == key.hash && s.check[i] == key.check && s.size[i] != 0 {
			return i
		}
	}
	return -1
}

// free returns the index of a free place, or -1.
func (s *knownSet) free() int {
	for i, size := range s.size {
		if size == 0 {
			return i
		}
	}
	return -1
}

// get returns the state of a key (with its slot), without its LSN. If the key is not here, the kind
// is KindUnknown.
func (k *known) get(key []byte) layout.State {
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

func (s *knownSet) state(i int) layout.State {
	return layout.State{
		Kind: layout.KindEntry, ExpiresAt: s.due[i],
		Size: int(s.size[i] &^ knownEvictable), Evictable: s.size[i]&knownEvictable != 0,
	}
}

// note notes what was committed for a key.
func (k *known) note(key []byte, st layout.State) {
	h := k.key(key)
	p := k.part(h)
	defer p.mu.Unlock()
	if st.Kind == layout.KindEntry {
		p.put(h, st)
	} else if len(p.sets) > 0 {
		s := p.set(h)
		if i := s.find(h); i >= 0 {
			s.size[i] = 0
		}
	}
}

// fill adds an entry that Open has found, if there is room. So the first write to that key needs no
// lookup.
func (k *known) fill(key []byte, st layout.State) {
	h := k.key(key)
	p := k.part(h)
	defer p.mu.Unlock()
	if _, i := p.place(h); i >= 0 {
		p.put(h, st)
	}
}

// place returns the set of a key and its index there. For a new key that is a free place, or -1 if
// there is none.
func (p *knownPart) place(key knownKey) (*knownSet, int) {
	if len(p.sets) == 0 {
		p.sets = make([]knownSet, 1)
	}
	s := p.set(key)
	i := s.find(key)
	if i < 0 {
		i = s.free()
	}
	for i < 0 && len(p.sets) < knownMaxSets {
		p.grow()
		s = p.set(key)
		i = s.free()
	}
	return s, i
}

func (p *knownPart) put(key knownKey, st layout.State) {
	s, i := p.place(key)
	if i < 0 {
		i = int(s.next % knownWays)
		s.next++
	}
	s.hash[i], s.check[i], s.due[i], s.size[i] = key.hash, key.check, st.ExpiresAt, uint32(st.Size)
	if st.Evictable {
		s.size[i] |= knownEvictable
	}
}

// grow doubles the number of sets. The keys of one set are spread over two, so there is room.
func (p *knownPart) grow() {
	old := p.sets
	p.sets = make([]knownSet, 2*len(old))
	for n := range old {
		for i, size := range old[n].size {
			if size != 0 {
				key := knownKey{old[n].hash[i], old[n].check[i]}
				p.put(key, old[n].state(i))
			}
		}
	}
}

// forget drops everything and releases the memory.
func (k *known) forget() {
	for i := range k.parts {
		p := &k.parts[i]
		p.mu.Lock()
		p.sets = nil
		p.mu.Unlock()
	}
}

// Sight implements storage.Durable. The committer does not have to look up what Sight has found.
func (e *Engine) Sight(slot cluster.Slot, key []byte) {
	sh := &e.shards[slot.Shard()]
	sh.buf = layout.Key(sh.buf[:0], slot, key)
	if len(sh.seen) == maxSeen || sh.pends.get(sh.buf) != nil || sh.pends.emptying.Load() != nil {
		return
	}
	if state := e.known.get(sh.buf); state.Kind != layout.KindUnknown {
		sh.see(state)
		return
	}
	c, err := e.use()
	if err != nil {
		return // Apply will return the error
	}
	defer c.release()
	p := c.pins.begin()
	defer c.pins.end(p)
	txn := c.read(c.readSeq.Load())
	defer txn.Discard()
	state, err := c.look(txn, sh.buf, false)
	if err != nil {
		e.fail(err)
		return
	}
	sh.see(state)
}
