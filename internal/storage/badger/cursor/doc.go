// Package cursor goes through the keys of a Badger transaction at a cost that does not grow with
// the number of their old versions.
//
// Badger's ordinary iterator steps through every old version of each key that it passes, and it
// reads two keys ahead, even beyond the range of a scan. A counter has thousands of versions until
// a compaction drops them, and would slow down the scans of all its neighbours. So the cursors ask
// Badger for all versions, count them, and seek past a key that has many.
package cursor
