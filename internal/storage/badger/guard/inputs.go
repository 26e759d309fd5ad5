package guard

import (
	"math"
	"time"

	"github.com/dgraph-io/badger/v4"
)

// A compaction verifies nothing that it reads, and gives what it writes fresh checksums. Afterwards
// no block would show the damage. Badger does not say which tables it merges. So while a compaction
// runs, the monitor holds an iterator, which keeps the files of all tables. Those that the database
// no longer lists in the end were the inputs. Reads has them verified before they go, and before a
// read of the new tables counts.
//
// Badger gives no iterator while it opens or closes. So a compaction waits for the end of Open, and
// Close holds the tables beforehand. One that still has inputs which nobody holds calls
// Monitor.Unheld before it replaces them.

// heldTables keeps the files of the tables that a database had.
type heldTables struct {
	txn *badger.Txn
	it  *badger.Iterator
}

// holdTables returns nil if the database is not open.
func holdTables(db *badger.DB) *heldTables {
	if db == nil {
		return nil
	}
	defer func() { _ = recover() }() // Badger panics if Close has begun
	txn := db.NewTransactionAt(math.MaxUint64, false)
	return &heldTables{txn, txn.NewIterator(badger.IteratorOptions{})}
}

// release lets the files go, unless KeepTables was called. It accepts nil.
func (w *Monitor) release(h *heldTables) {
	if h != nil && !w.keeps.Load() {
		h.it.Close()
		h.txn.Discard()
	}
}

// KeepTables keeps the files of the inputs of all compactions that are running, or that begin
// later, until Badger opens the database again. Badger empties such a file when its last iterator
// closes, so these iterators stay open, and their memory stays in use until the process ends.
func (w *Monitor) KeepTables() { w.keeps.Store(true) }

// HoldForClose keeps the files of the present tables until Close has ended all compactions.
func (w *Monitor) HoldForClose() {
	w.heldForClose = holdTables(w.db.Load())
	w.shut.Store(true)
}

// hasRead is called when a part of a compaction has read all its input. The new tables may then
// appear at any moment.
func (w *Monitor) hasRead() {
	w.mu.Lock()
	w.installing.Store(true)
	unknown := len(w.running) == 0 // it has found no key, which only damage explains
	w.mu.Unlock()
	if w.Unheld != nil && (unknown || w.shut.Load() || w.db.Load() == nil) {
		w.Unheld()
	}
	if unknown && w.keeps.Load() { // it makes no table, so nothing holds its inputs yet
		holdTables(w.db.Load())
	}
}

// MayHaveNewTables reports whether Badger may have tables that Changed has not told of. highest is
// the highest version in those that the caller knows.
func (w *Monitor) MayHaveNewTables(highest uint64) bool {
	return w.installing.Load() || w.flushed.Load() > highest
}

// CompactsSince reports whether a compaction is under way that may have begun by a time.
func (w *Monitor) CompactsSince(t time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.running {
		if !c.began.After(t) {
			return true
		}
	}
	return false
}

// DiscardLimit returns the version up to which Badger may discard deletions. An iterator also keeps
// the write-ahead logs of its moment. After a crash Badger would replay those, and bring back keys
// whose later deletions it had discarded.
func (w *Monitor) DiscardLimit() uint64 {
	if w.keeps.Load() {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	limit := uint64(math.MaxUint64)
	for _, c := range w.running {
		limit = min(limit, c.since)
	}
	return limit
}
