// Package progress keeps three small files that say how far a database has come.
//
// SAFE has the safe position: a state of the database that is flushed, and the place in the journal
// from which a recovery goes on.
//
// COUNTS has the stats of that state, if the database is large. It only saves Open some time.
//
// PROGRESS names the journal's last frame, because a journal that was cut short by damage looks
// like one that ends there. The engine writes it after each commit, before anything is
// acknowledged. No commit waits for its flush, because that would double the cost of SyncAlways.
// After a loss of power it may be behind or unreadable. It then reveals less, but never accuses a
// sound store. Releases without a journal noted their last transaction there.
package progress
