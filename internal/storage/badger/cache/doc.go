// Package cache holds what the disk engine remembers in order to spare itself reads of the
// database.
//
//   - [Entries] has entries that were read, in key order, and knows the ranges in which it has every
//     live key. It answers reads and scans. The caches of a host share one [Budget].
//   - [States] knows what each key holds, without its value. Writes ask it what they replace.
//   - [SlotGaps] has the ranges of a slot without a live key, so that scans can skip them. The
//     engine decides which slots it watches, and provides the lock.
//
// # Why the cache of entries is exact
//
// The disk engine answers reads and short scans from a cache in key order. The cache has entries,
// and knows the whole ranges, in which it has every live key. So it can also answer that a key is
// absent. Whatever it knows is true after the last commit, for four reasons:
//
//   - Commits update it. The engine changes the cache and shows the commit to other readers in one
//     step, under the cache's lock. So nobody sees a commit and then the state before it.
//   - Readers never overwrite a later change. A reader notes the cache's version before it goes to
//     the database. It adds a key only if the key's shard has not changed since then. By that rule
//     a busy range would never be cached. So a scan announces its range first, collects the changes
//     that are committed while it reads, and applies them on top of its result. If they are too
//     many, it adds nothing.
//   - All other changes empty it. The engine suspends the cache while its data changes in any other
//     way than by the log, as in an install. That also voids the reads that are under way.
//   - Forgetting is safe. A range stops being whole when one of its keys is evicted, or is one that
//     the cache cannot hold. The next reader then asks the database.
//
// The cache lies inside the engine, so the checks of the lease and of the commit point apply to its
// answers too. Syncs and backups bypass it.
package cache
