package cache

import (
	"hash/maphash"
	"math/rand/v2"
	"sync/atomic"
)

// A read of many keys would displace the entries that others read again and again. It may well be
// one page of a pass over all data. So it fills the cache only when it comes a second time.

const (
	// A read of up to shortRead keys fills the cache at once, and one of more than MaxRead never.
	shortRead = 128
	MaxRead   = 1024 // a node's full page of keys
)

// repeats remembers the last long reads, each by one of its keys.
type repeats struct {
	seed   maphash.Seed
	hashes []atomic.Uint64
}

// newRepeats remembers about as many reads as a budget has room for. Those that come back later
// than that would displace each other.
func newRepeats(b *Budget) repeats {
	const bytesPerRead, fewest, most = 64 << 10, 16, 1024
	return repeats{maphash.MakeSeed(),
		make([]atomic.Uint64, min(max(b.limit/bytesPerRead, fewest), most))}
}

// seen notes a read, and reports whether it was noted before. A read has two places, and takes one
// of them by chance. With one place, two pages of a scan could displace each other for ever.
func (r *repeats) seen(key []byte) bool {
	h, size := maphash.Bytes(r.seed, key), uint64(len(r.hashes))
	places := [...]*atomic.Uint64{&r.hashes[h%size], &r.hashes[h>>32%size]}
	if places[0].Load() == h || places[1].Load() == h {
		return true
	}
	places[rand.N(len(places))].Store(h)
	return false
}

// bytesPerCounted is four times what a key without its value takes in the cache.
const bytesPerCounted = 256

// AdmitsCount is Admits for a count of n keys, for which key stands. It must have come before, and
// its keys must fit into about a quarter of the budget.
func (s Stamp) AdmitsCount(n int, key []byte) bool {
	_, long := s.admits()
	return long && int64(n) <= s.cache.budget.limit/bytesPerCounted && s.cache.repeats.seen(key)
}

// AdmitsMany is Admits for a read of n keys, of which key is one.
func (s Stamp) AdmitsMany(n int, key []byte) bool {
	short, long := s.admits()
	if n <= shortRead {
		return short
	}
	return n <= MaxRead && long && s.cache.repeats.seen(key)
}
