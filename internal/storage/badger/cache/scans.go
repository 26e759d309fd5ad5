package cache

import (
	"hash/maphash"
	"math"
	"sync/atomic"

	"github.com/hessonite/kv/internal/storage"
)

// The scan cache keeps small entries that short scans have read from the disk engine.
//
// The entries of a prefix lie in different slots, so a scan looks each of them up in Badger. That
// takes three times as long as the rest of the scan.
//
// The cache is exact: it returns only what the database holds at the reader's sequence number. The
// writer reports each key before it commits a change. That removes the key, and closes the key's
// part of the cache to all who read below that commit.
//
// The cache holds at most 32 MiB of entries. Its index takes up to 20 MiB more, if the entries are
// tiny. It takes no memory before the first scan, and Sweep frees it after the last.

// Scans serves one database, which has one writer and any number of readers. The zero value is an
// empty cache.
type Scans struct {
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
func (c *Scans) Invalidate(key []byte, seq uint64) {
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
func (c *Scans) InvalidateAll(seq uint64) {
	c.writing.Store(seq)
	c.table.Store(nil)
}

// Sweep frees the cache if no reader has used it since the last call.
func (c *Scans) Sweep() {
	if !c.used.Swap(false) {
		c.table.Store(nil)
	}
}

// ScanView is the cache as one reader sees it. The zero value finds nothing and keeps nothing.
type ScanView struct {
	table *table
	seq   uint64
}

// At returns the view of a reader at seq, which must be committed.
func (c *Scans) At(seq uint64) ScanView {
	if !c.used.Load() {
		c.used.Store(true)
	}
	t := c.table.Load()
	if t == nil {
		t = &table{seed: maphash.MakeSeed()}
		t.since.Store(math.MaxUint64)
		if !c.table.CompareAndSwap(nil, t) {
			return ScanView{}
		}
		t.since.Store(c.writing.Load())
	}
	if seq < t.since.Load() {
		return ScanView{}
	}
	return ScanView{t, seq}
}

// Get returns a key's entry, with a copy of the value and without the key.
func (v ScanView) Get(key []byte) (storage.Entry, bool) {
	if v.table == nil {
		return storage.Entry{}, false
	}
	p, hash := v.table.part(key)
	return p.get(hash, key, v.seq)
}

// Put keeps a copy of a live entry that the reader has found under key, if the entry is small.
func (v ScanView) Put(key []byte, e *storage.Entry) {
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
