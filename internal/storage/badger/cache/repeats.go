package cache

import (
	"hash/maphash"
	"sync/atomic"
)

// A read of many keys would displace the entries that others read again and again. It may well be
// one page of a pass over all data. So it fills the cache only when it comes a second time.

const (
	// A read of up to shortRead keys fills the cache at once, and one of more than MaxRead never.
	shortRead = 128
	MaxRead   = maxWalk - 16 // a page also has marks at its bounds
)

// repeats remembers the last long reads, each by one of its keys.
type repeats struct {
	seed   maphash.Seed
	hashes [256]atomic.Uint64
}

// seen notes a read, and reports whether it was noted before.
func (r *repeats) seen(key []byte) bool {
	h := maphash.Bytes(r.seed, key)
	return r.hashes[h%uint64(len(r.hashes))].Swap(h) == h
}

// AdmitsMany is Admits for a read of n keys, of which key is one.
func (s Stamp) AdmitsMany(n int, key []byte) bool {
	return n <= MaxRead && s.Admits() && (n <= shortRead || s.cache.repeats.seen(key))
}
