package guard

import (
	"math"
	"slices"

	"github.com/dgraph-io/badger/v4"
)

// A compaction verifies nothing that it reads, and gives what it writes fresh checksums. Afterwards
// no block would show the damage. Badger does not say which tables it merges. So while a compaction
// runs, the monitor holds an iterator, which keeps the files of all tables. Those that the database
// no longer lists in the end were the inputs, and are verified before they go.

// heldTables are the tables that a database had when a compaction made its first table.
type heldTables struct {
	list []badger.TableInfo
	txn  *badger.Txn
	it   *badger.Iterator
}

// holdTables returns nil if the database is being opened or closed.
func holdTables(db *badger.DB) *heldTables {
	if db == nil {
		return nil
	}
	defer func() { _ = recover() }() // Badger panics if Close has begun
	before := db.Tables()
	txn := db.NewTransactionAt(math.MaxUint64, false)
	it := txn.NewIterator(badger.IteratorOptions{})
	// Another compaction may end meanwhile. The iterator has all that are listed before and after.
	listed := idsOf(db.Tables())
	held := slices.DeleteFunc(before, func(t badger.TableInfo) bool { return !listed[t.ID] })
	return &heldTables{held, txn, it}
}

func idsOf(list []badger.TableInfo) map[uint64]bool {
	ids := make(map[uint64]bool, len(list))
	for _, t := range list {
		ids[t.ID] = true
	}
	return ids
}

// release calls merged with each held table that is not among the present ones, unless merged is
// nil. Then it lets the files go. It accepts nil.
func (h *heldTables) release(present []badger.TableInfo, merged func(id uint64)) {
	if h == nil {
		return
	}
	listed := idsOf(present)
	for _, t := range h.list {
		if merged != nil && !listed[t.ID] {
			merged(t.ID)
		}
	}
	h.it.Close()
	h.txn.Discard()
}

// DiscardLimit returns the version up to which Badger may discard deletions. An iterator also keeps
// the write-ahead logs of its moment. After a crash Badger would replay those, and bring back keys
// whose later deletions it had discarded.
func (w *Monitor) DiscardLimit() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	limit := uint64(math.MaxUint64)
	for _, c := range w.running {
		limit = min(limit, c.since)
	}
	return limit
}
