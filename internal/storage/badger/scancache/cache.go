package scancache

import (
	"hash/maphash"
	"math"
	"sync/atomic"

	"github.com/hessonite/kv/internal/storage"
)

// Cache serves one database, which has one writer and any number of readers. The zero value is an
// empty cache.
type Cache struct {
	table   atomic.Pointer[table] // nil while no scans run
	writing atomic.Uint64         // the last sequence number that the writer has reported
	used    atomic.Bool           // since the last Sweep
}

type table struct {
	seed maphash.Seed
	// since is the lowest sequence number at which the table may be used. It has missed the changes
	// up to that one.
	since atomic.Uint64
	parts [numParts]part
}

// Invalidate reports that the transaction seq changes a key. The writer calls it before the commit.
func (c *Cache) Invalidate(key []byte, seq uint64) {
	// In this order, a new table either gets the key or begins at seq.
	if c.writing.Load() != seq {
		c.writing.Store(seq)
	}
	if t := c.table.Load(); t != nil {
		p, hash := t.part(key)
		p.remove(hash, seq)
	}
}

// InvalidateAll reports that the transaction seq may change any key.
func (c *Cache) InvalidateAll(seq uint64) {
	c.writing.Store(seq)
	c.table.Store(nil)
}

// Sweep frees the cache if no reader has used it since the last call.
func (c *Cache) Sweep() {
	if !c.used.Swap(false) {
		c.table.Store(nil)
	}
}

// View is the cache as one reader sees it. The zero value finds nothing and keeps nothing.
type View struct {
	table *table
	seq   uint64
}

// At returns the view of a reader at seq, which must be committed.
func (c *Cache) At(seq uint64) View {
	if !c.used.Load() {
		c.used.Store(true)
	}
	t := c.table.Load()
	if t == nil {
		t = &table{seed: maphash.MakeSeed()}
		t.since.Store(math.MaxUint64)
		if !c.table.CompareAndSwap(nil, t) {
			return View{}
		}
		t.since.Store(c.writing.Load())
	}
	if seq < t.since.Load() {
		return View{}
	}
	return View{t, seq}
}

// Get returns a key's entry, with a copy of the value and without the key.
func (v View) Get(key []byte) (storage.Entry, bool) {
	if v.table == nil {
		return storage.Entry{}, false
	}
	p, hash := v.table.part(key)
	return p.get(hash, key, v.seq)
}

// Put keeps a copy of a live entry that the reader has found under key, if the entry is small.
func (v View) Put(key []byte, e *storage.Entry) {
	if v.table != nil && len(key)+len(e.Value) <= maxEntry {
		p, hash := v.table.part(key)
		p.put(hash, key, e, v.seq)
	}
}

// part returns the part to which a key belongs, and the key's hash there.
func (t *table) part(key []byte) (*part, uint32) {
	h := maphash.Bytes(t.seed, key)
	return &t.parts[h%numParts], uint32(h >> 32)
}
