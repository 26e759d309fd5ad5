// Package badger is the storage engine that keeps its entries on disk, in a Badger database.
//
// A node has one database; package datadir has the files around it. A key in the database is a
// slot, followed by the key. A value is a header with the LSN and the expiry, followed by the
// value and a checksum (layout/checksum.go).
//
// A deletion leaves a tombstone, which is an ordinary entry with a flag. The database's
// format rises only with the first record that needs it (format.go).
//
// # Committing
//
// [Engine.Apply] only adds records to a queue, so nobody waits for a write to the disk under a
// shard's lock. One goroutine, the committer, takes log entries from the queue in the order of
// their LSNs, and skips none. It appends a run of whole entries to the journal, which lies in the
// database's directory. The run is then committed. Meanwhile the next run gathers, so many writers
// share a commit.
//
// Another goroutine, the writer, stores what is committed in the database, after 50 ms
// or a megabyte. Until then, a change is also in a map of its shard. [Engine.Current] and point
// reads look there, and scans lay such changes over the database (overlay.go). Other readers have
// the writer catch up first (catchup.go). The writer also does the jobs that change the database
// without a log entry, while nothing is committed.
//
// Each transaction of Badger has a sequence number (seq), which is its commit timestamp. It rises
// with each transaction, and has nothing to do with LSNs: those go down when a base of another
// history replaces the present one. Readers read at the last number that was published. So a large
// entry may take several transactions.
//
// The callers themselves limit how much waits for its commit: one that waits for its
// acknowledgement has one entry in the queue. Callers that do not wait, such as a replica that
// applies the log, call [Engine.Pace] before they take a lock. [Engine.Reserve] counts what is
// pending. Commits in turn wait for a writer or a flush that is far behind.
//
// # Crashes
//
// Only the journal is flushed for a write. The database is flushed now and then, and that state is
// recorded as the safe position (safe.go). After a crash, Open undoes what follows that position
// and replays the journal (recover.go). Jobs that follow it may be undone. DropSlots, installs and
// resets must not be, so they end with a new safe position and an empty journal.
//
// The journal also keeps a tail of older entries, for watches and replicas (tail.go).
//
// Everything that frees disk space must preserve the database's state at the safe position, and the
// journal after it.
//
// Commits do not normally wait for Badger or for a flush, so a hang there could go unnoticed. The
// engine therefore holds commits back when either is far behind. Those limits grow while the
// process is starved, except that for the journal's flush, which bounds what a loss of power can
// take.
//
// This assumes that a rename is atomic, and that flushes and removals reach the disk in order. The
// existing parents of Dir, and the directory entries of a Raft snapshot, are assumed to reach it
// without a flush. Windows cannot flush a directory in this way, and Badger's flush does nothing
// there, so it has no Dir. Badger also writes through memory maps, which end the process on a full
// disk. So the engine stops before that: first writes, then deletions, and at last all commits.
//
// # Damage
//
// A wrong read can feed a write, which all copies then store. So each lookup and scan verifies the
// blocks, index entries and bytes of Bloom filters on which it depends, through a second map of
// each table. That map has no read-ahead, so it also keeps a lookup beyond memory down to a few
// pages. A read of a compaction's result waits until the inputs are verified. Damage before
// the safe position cannot be repaired: the engine keeps what it can read, but the store no longer
// counts as complete.
//
// If a compaction has merged a damaged table, the store fails, and Open refuses it for as long as
// the empty file TAINTED exists. The only copy keeps the compaction's inputs, from which [Repair]
// recovers all sound blocks.
//
// Three other empty files beside the tables tell the next Open to check more:
//
//   - SUSPECT is written when damage was found. Open then checks everything.
//   - UNVERIFIED exists from a start after a crash until the scrub has verified all tables. After
//     another crash, Open verifies them all.
//   - RECOUNT is written when a bit was corrected, by a repair, or by an operator. Open counts the
//     keys of an only copy, and accepts the result.
//
// # Copied directories
//
// The file META contains its own inode number and creation time, so Open notices a copy. That works
// on Linux with ext2 to ext4, XFS, Btrfs, F2FS, ZFS and tmpfs. It misses hard links, snapshots of a
// file system, and contents that were written back into the original files.
//
// A copy of a closed node is complete if the node has not run since, and may then take the
// original's place. To prove that, Close writes the incarnation to META. The copy's new store ID
// contains a hash of that incarnation and the old store ID, which the coordinator compares with the
// view.
//
// The original might be started first, and take new writes. So a node that was closed acknowledges
// nothing until its new incarnation is in the view, which makes the hash fail. The proof does rely
// on a current view. It can be wrong if most voters were themselves started from old copies.
//
// A copy of a node that was not closed may mix files of different moments. A host that runs alone
// takes it only if the files prove to be a whole prefix of the history. It then drops the voter's
// log, and founds a new cluster around the store. The new group's ID has the time of that start, so
// fencing tokens rise as after a restore.
//
// # Stats
//
// The engine keeps stats in memory, such as the number of entries in each slot, and the LSN of
// each shard's last change. Some of them cannot be counted again. These are also in the database,
// in a ring of small keys, of which each published transaction replaces one. All entries are
// counted once after Open, and the result is compared with the ring. Open waits for that only in a
// small store. A large one saves its stats with each safe position (saved_counts.go).
//
// To keep the stats exact, the engine has to know what each change replaces. It remembers the
// size and expiry of entries, up to a limit (cache.States). Any other key has to be looked
// up: by the caller, under the shard's lock (Current, Sight), or else when it is stored. After many
// lookups in a shard, a pass reads its keys (known.go). From then on no write there needs a lookup.
// The stats also list the keys of intents and decisions (txnkeys.go).
//
// No write may skip that lookup and leave the counts to be corrected later:
//
//   - Only an exact count shows that one key is lost. Open, the scrub and each capture rely on it,
//     and earlier releases refuse a store whose counts differ from its keys.
//   - MaxBytes needs the size of what a write replaces.
//   - A deletion writes a tombstone, and a watch reports it, only if the key had an entry.
//   - The key index changes only when a key is born or dies.
//
// For each shard, two indexes in memory hold a few thousand entries: those that expire first, and
// the oldest tombstones. When an index is used up, a pass over the shard fills it again, beside the
// writer. Scans remember ranges without live keys (gaps).
//
// # The cache
//
// Entries that were read stay in one cache, in key order (cache.Entries, cached.go). It knows the
// ranges in which it has every live key, and the committer keeps it up to date. So it answers reads
// and short scans without the database, and without a catch-up. Captures pass it by, and bulk
// writes fill at most an eighth of it.
//
// # The key index
//
// A second key space has the keys that users see in their own order, without slot and value
// (index.go). A transaction changes it when a key is born or dies, so an overwrite pays nothing.
// A large partition has one entry for all its keys, so their births and deaths pay nothing either
// (index_tidy.go). Captures do not hold the index.
//
// The ring says whether the index can be trusted, and its keys are counted, too. It is built anew
// if a release without one has written last, after a salvage or an install that Open has finished,
// if the count is wrong, and after a full sync. A goroutine merges the slots within bounded
// memory (package indexmerge), and has the writer correct the index in small steps
// (index_build.go). It goes on after a restart. Until it has ended, [Engine.Keys] returns
// storage.ErrNoIndex.
//
// Each commit carries a mark, and Open rebuilds the index if the last one lacks it, because an
// earlier release may have left keys out. An index without covers is sound, so it answers while the
// writer adds them.
//
// On disk, the keys with one prefix up to their {tag} lie together in one slot. From 32 such keys
// on, the index has one entry for all of them, their cover, and a scan reads the slot. The entries
// under a cover go only after it is there. It goes itself if the partition was empty, and no key
// has been born there since. A key that ends with its tag, as that of a job does, always has its
// own entry.
//
// A scan does not wait for the database to store what is committed. It lays those changes over what
// it reads, and waits only if the database has moved past them, or a shard is being emptied.
//
// # Emptied shards
//
// A log entry that empties shards is one small transaction, however much they hold. It makes all
// earlier versions of their keys void (emptied.go). A goroutine then has the writer delete these
// keys in small steps, and goes on with that after a restart (leftovers.go).
//
// # Syncs
//
// A capture is one pass over a shard's keys at one sequence number. There are two kinds of staging
// stores:
//
//   - If all shards are sent in full, the staging store is a database in a directory of its own. It
//     becomes the base when the file CURRENT names it. The engine writes its tables, value logs and
//     MANIFEST itself, without Badger running (stagefile.Builder). That needs each shard in the order
//     of its keys, as a capture of this engine sends it. A cut stream or a new primary does not end
//     this build (stage_build.go). Deltas and the log follow by transactions.
//   - Any other staging store is a file (stagefile.Spool). When it is complete, a marker in the
//     database decides the install. The file is then copied over the base, while readers still see
//     the old state. If the process dies, the next Open finishes the install.
//
// Open removes every staging store whose install was not decided. So no release reads one that
// another release has left unfinished.
//
// A sync sends records, and not the sender's files. Those hold its identity, its sequence numbers,
// old versions and dead values, and are encrypted with its key. No other primary could resume them,
// and Badger's file format would become the protocol between releases.
//
// # The disk
//
// The engine makes its own changes to files through package disk, so that tests can lose what was
// not flushed. It flushes each name before something relies on it: the directories above the
// node's, a database before CURRENT names it, and a staging file before the marker does.
//
// Badger writes through memory maps, so a full disk would end the process. The engine stops before
// that (Options.MinFree). Badger also treats a block that it cannot read as if its keys did not
// exist. So reads verify their blocks (verify_reads.go), Open or the scrub verifies the files
// (quick_open.go), the keys are counted, and each capture counts them again.
// Damage in a log looks like that log's end. So Open compares the database with its safe position,
// and the journal with a file that names its last frame (package progress, loss.go). The scrub
// checks an open store again and again (scrub.go), and damage.go says what follows from a finding.
//
// Badger frees space only when writes cause compactions. So the engine frees that of long values
// (vlog_clean.go) and of deleted keys (shrink.go) itself.
//
// # Encryption
//
// With Options.Keys, Badger encrypts its tables and logs (encrypted.go), and the engine seals the
// journal, staging files and saved stats (package crypt). No other file holds keys or values. To
// give a directory a key, or another one, Open copies the base (rekey.go).
//
// # Memory
//
// A host may have nine engines. One budget sizes their memtables, tables and caches (package
// budget, memtables.go). The caches are freed when nobody uses them.
//
// # The packages below
//
//	layout      how keys and values are encoded
//	queue       log entries that wait for their commit, or for the database
//	stats       counts, sizes and small indexes in memory
//	cache       what spares reads: entries, the states of keys, and gaps
//	budget      how the engines of a host share its memory
//	cursor      iterators that do not step through old versions
//	indexmerge  the differences between the key index and the slots
//	partitions  which partitions have, deserve or no longer need a cover in the index
//	stagefile   a sync on the disk, before it is installed
//	datadir     the node's directory, and the free space of its disk
//	progress    the files that name the safe position and the journal's end
//	vlog        the files of the value log, and their ledger
//	mapped      memory maps
//	diskerr     errors with a remedy
//	repair      the removal of damaged blocks from a closed database
//	guard       guards against Badger's defects
//
// None of them knows the engine.
package badger
