// Package badger is the storage engine that keeps its entries on disk, in a Badger database.
//
// A node has one database; package datadir has the files around it. A key in the database is a
// slot, followed by the key. A value is a header with the LSN and the expiry, followed by the
// value. A deletion leaves a tombstone, which is an ordinary entry with a flag. The database's
// format rises only with the first record that needs it (format.go).
//
// # Committing
//
// [Engine.Apply] only adds records to a queue, so nobody waits for a write to the disk under a
// shard's lock. One goroutine, the committer, takes log entries from the queue in the order of
// their LSNs, and skips none. It commits a run of whole entries as one transaction, together with
// the LSN that the base then has. Meanwhile the next run gathers, so many writers share a commit.
//
// Until it is committed, a change is also in a map of its shard. Only [Engine.Current] looks there.
// Everything else reads the state after the last committed run.
//
// Each transaction is committed at a sequence number (seq), which is Badger's commit timestamp. It
// rises with each transaction, and has nothing to do with LSNs: those go down when a base of
// another history replaces the present one. Readers read at the sequence number of the last run.
//
// The writers themselves limit how much waits for its commit: a writer that waits for its
// acknowledgement has one entry in the queue. Callers that do not wait, such as a replica that
// applies the log, call [Engine.Pace] before they take a lock. [Engine.Reserve] counts what is
// pending.
//
// # Stats
//
// The engine keeps stats in memory, such as the number of entries in each slot, and the LSN of
// each shard's last change. Some of them cannot be counted again. These are also in the database,
// in a ring of small keys, of which each run replaces one. Open counts all entries and compares the
// result with the ring.
//
// To keep the stats exact, the engine has to know what each change replaces. It remembers the
// size and expiry of entries, up to a limit (package statecache). Any other key has to be looked
// up: by the writer, under the shard's lock (Current, Sight), or else by the committer. After many
// lookups, a pass reads all keys if they fit (known.go). From then on no write needs a lookup. The
// stats also list the keys of intents and decisions (txnkeys.go).
//
// For each shard, two indexes in memory hold a few thousand entries: those that expire first, and
// the oldest tombstones. When an index is used up, a pass over the shard fills it again, beside the
// committer. Scans remember ranges without live keys (gaps), and small entries (package scancache).
//
// # The key index
//
// A second key space has the keys that users see in their own order, without slot and value
// (index.go). A transaction changes it when a key is born or dies, so an overwrite pays nothing.
// Captures do not hold it, and earlier releases ignore it.
//
// Each run says whether the index can be trusted, and Open counts its keys. It is built anew if the
// last run was one of an earlier release, a salvage or an install that Open has finished, if the
// count is wrong, and after a full sync. A goroutine merges the slots in rounds of bounded memory
// (package indexmerge), and has the committer correct the index in small steps (index_build.go). It
// goes on after a restart. Until it has ended, [Engine.Keys] returns storage.ErrNoIndex.
//
// # Emptied shards
//
// A log entry that empties shards is one small transaction, however much they hold. It makes all
// earlier versions of their keys void (emptied.go). A goroutine then has the committer delete these
// keys in small steps, and goes on with that after a restart (leftovers.go).
//
// # Syncs
//
// A capture is one pass over a shard's keys at one sequence number. There are two kinds of staging
// stores:
//
//   - If all shards are sent in full, the staging store is a database in a directory of its own. It
//     becomes the base when the file CURRENT names it. While records arrive in the order of their
//     keys, as a capture of this engine sends them, they go directly into tables (package
//     bulkload). Once one does not, the database continues with transactions.
//   - Any other staging store is a file (package spool). When it is complete, a marker in the
//     database decides the install. The file is then copied over the base, while readers still see
//     the old state. If the process dies, the next Open finishes the install.
//
// # The disk
//
// The engine makes its own changes to files through package disk, so that tests can lose what was
// not flushed. It flushes each name before something relies on it: the directories above the
// node's, a database before CURRENT names it, and a staging file before the marker does.
//
// It flushes a base before it decides an install over it, and what it has copied before the install
// ends. So a loss of power in between takes only copied data, which is then copied again.
//
// Badger writes through memory maps, so a full disk would end the process. The engine stops before
// that (Options.MinFree). Badger also treats a block that it cannot read as if its keys did not
// exist. So Open verifies the files and counts the keys, and each capture counts them again.
// And it takes damage in a write-ahead log for the log's end. So the engine notes its last
// transaction in a file of its own (package progress), and Open compares the two (loss.go).
//
// # Memory
//
// A memtable takes 24 MiB, and a host may have nine engines. So the memtable is small until it has
// to grow, and shrinks again after some calm seconds (calm.go). The state cache and the scan cache
// are freed when nobody uses them.
//
// # The packages below
//
//	layout      how keys and values are encoded
//	queue       log entries that wait for their commit
//	stats       counts, sizes and small indexes in memory
//	statecache  what each key holds, without its value
//	scancache   small entries that scans have read
//	indexmerge  the differences between the key index and the slots
//	cursor      iterators that do not step through old versions
//	gaps        ranges without live keys
//	pins        the short reads that are running
//	bulkload    a full sync, written into tables
//	spool       the staging file of any other sync
//	datadir     the node's directory
//	progress    the file that names the last transaction
//	vlog        the files of the value log
//	logpages    the next pages of both logs, prepared for short flushes
//	diskspace   the free space on the disk
//	diskerr     errors with a remedy
//	guard       guards against Badger's defects
//
// None of them knows the engine.
package badger
