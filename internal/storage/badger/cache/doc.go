// Package cache holds what the disk engine remembers in order to spare itself reads of the
// database.
//
//   - [Entries] has entries that were read, in key order, and knows the ranges in which it has every
//     live key. It answers reads and scans. The caches of a host share one [Budget].
//   - [States] knows what each key holds, without its value. Writes ask it what they replace.
//   - [SlotGaps] has the ranges of a slot without a live key, so that scans can skip them. The
//     engine decides which slots it watches, and provides the lock.
package cache
