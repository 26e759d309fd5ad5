// Package backup writes a group's data to a checkpoint file: from the node's own store, or fetched
// from the group's primary. It also writes all groups as of one cut, which package txn makes. Env
// lists all that it may touch of the node.
//
// A restore replaces the store, so it belongs to package node.
//
// # Exact incremental backups
//
// An incremental backup holds what was written since an earlier backup, its base, and tombstones
// for what was deleted. A queue deletes so many keys that the store soon drops those tombstones,
// which would force a full backup. But a deletion matters only if the base has the key. So a node
// notes the keys of its backups in a filter. Before the store drops tombstones, the node collects
// those whose keys are in the filter. An exact file consists of the store's newer records and the
// collected tombstones. It is sound for these reasons:
//
//   - The filter errs only to one side. It may claim a key that no base has, which costs a needless
//     tombstone. It never misses a key, because no collection goes beyond the LSN of a base that is
//     still being written.
//   - The collections leave no gap. Each one takes the oldest tombstones since the previous one
//     from the engine's index of them, and fails if a tombstone has gone or the history has
//     changed. The file itself is written only if the store still has every tombstone since the
//     last collection. So nothing depends on when or why an engine drops tombstones.
//   - A key that was written again is not deleted. A record in the store replaces the collected
//     tombstone of its key.
//   - Forgetting is safe. After a restart or a failed collection, the node forgets all its bases.
//     When the tombstones take too much memory, it forgets the oldest, with the bases that need
//     them. A backup that would have needed them must then be a full one.
//   - The file goes only on top of its own base. It lacks the deletions of keys that were born
//     later, so on any later state it would leave such keys alive. Its header says so
//     (checkpoint.Header.Exact), and a restore enforces it. The mark is part of the format's
//     version, so earlier releases refuse the file.
//
// An archive's cuts come from the log where that reaches back, and then need no old tombstones.
// Such files do not become bases, because their short-lived keys would soon fill the filter.
package backup
