// Package cache holds what the disk engine remembers in order to spare itself reads of the
// database.
//
//   - [States] knows what each key holds, without its value. Writes ask it what they replace.
//   - [Scans] has small entries that short scans have read.
//   - [SlotGaps] has the ranges of a slot without a live key, so that scans can skip them. The
//     engine decides which slots it watches, and provides the lock.
package cache
