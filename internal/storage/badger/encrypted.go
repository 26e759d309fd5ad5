package badger

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/hessonite/kv/internal/storage/badger/guard"
	"github.com/hessonite/kv/internal/storage/crypt"
)

// Badger reads a plain table where it is mapped. For an encrypted one it caches the index that it
// has decrypted.

const (
	// noBlockCache is too small for a block, and Badger refuses zero. A cached block would keep its
	// flipped bit after the file is corrected.
	noBlockCache = 1
	// A read of a table whose index is not cached decrypts all of that index. So this cache follows
	// the tables, between these bounds. It cannot simply be large: Badger leaves the indexes of
	// removed tables in it.
	minIndexCache, maxIndexCache = 8 << 20, 1 << 30
	// firstIndexCache holds until the database is open. Badger sizes the cache's counters by it.
	firstIndexCache = 256 << 20
)

// withKey returns the options of a database with that key.
func withKey(o badger.Options, key *crypt.Key) badger.Options {
	if key == nil {
		return o
	}
	return guard.WithKey(o, key).WithBlockCacheSize(noBlockCache).
		WithIndexCacheSize(firstIndexCache)
}

// openDatabase opens a database that has passed the checks of package guard, or creates one.
func openDatabase(o badger.Options, key *crypt.Key) (*badger.DB, error) {
	if err := guard.MakeDataKey(o.Dir, key); err != nil {
		return nil, err
	}
	return badger.OpenManaged(withKey(o, key))
}

// fitIndexCache makes space for the indexes of all tables, and of those that soon replace some.
func (s *store) fitIndexCache() (err error) {
	if s.key == nil {
		return nil
	}
	defer s.guard(faults(), &err)
	size := int64(0)
	for _, t := range s.reads.Tables() {
		size += int64(t.IndexSz)
	}
	_, err = s.db.CacheMaxCost(badger.IndexCache, min(minIndexCache+size*3/2, maxIndexCache))
	return err
}
