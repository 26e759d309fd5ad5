// Package progress keeps the file that names the last transaction of a database.
//
// Badger takes damage in a write-ahead log for the end of that log, and then opens as if the later
// transactions had never been. So each database has a small file that names its last transaction.
// The engine writes it after each commit, before anything is acknowledged.
//
// No commit waits for a flush of the file, because that would double the cost of SyncAlways. After
// a loss of power it may be behind or unreadable. It then reveals less, but never accuses a sound
// store. Earlier releases ignore it.
package progress
