// Package guard protects the disk engine from defects of Badger. Each guard answers a defect of
// v4.9, named here by Badger's file and function, and can go when Badger has fixed it.
//
// [Monitor] finds the faults that Badger only logs, or not even that:
//
//   - levels.go, subcompact: a compaction that cannot create a table drops the error, and with it
//     the table's keys.
//   - levels.go, runCompactDef: a compaction that cannot write MANIFEST removes its new tables,
//     though the file may name them.
//   - levels.go, subcompact: a compaction gives a damaged block a fresh checksum, or takes it for
//     the end of its table.
//
// It also makes Close wait for space ([Monitor.AwaitSpace]):
//
//   - db.go, close: Badger writes its memtables into mapped files. On a full disk that ends the
//     process.
//
// And it can end a flattening ([Monitor.Flatten]):
//
//   - db.go, Flatten: it cannot be cancelled, heeds no limit of space, and need not end while
//     somebody writes.
//
// [Room] allocates disk space ahead of each commit:
//
//   - memtable.go, logFile.open: the logs are sparse and mapped. On a disk that is full or has
//     failed, a write to one ends the process.
//
// [CloseDatabase] does not wait for a lock that was left behind:
//
//   - value.go, valueLog.Read: after a memory fault it keeps the log's lock, which Close needs.
//
// [Stalls] bounds the waits of callers:
//
//   - db.go, flushMemtable: Badger tries for ever to write a memtable, and writers wait meanwhile.
//
// [Descriptors] keeps file descriptors free:
//
//   - db.go, ensureRoomForWrite: if it cannot create a write-ahead log, it leaves a nil memtable,
//     and the next read panics.
//   - value.go, valueLog.init: if it cannot open DISCARD, it ends the process.
//
// [ReadManifest], [ReadDataKey], [VerifyLogs], [Tables] and [RenewDiscard] check files that
// Badger trusts:
//
//   - manifest.go, applyManifestChange: it allocates as many levels as an entry names.
//   - levels.go, revertToManifest: it removes the tables that a damaged MANIFEST does not name.
//   - table/table.go, initIndex: it reads the footer of a table without a check of its lengths.
//   - db.go, Open: it refuses a file that names an unknown key, but leaves goroutines behind.
//   - key_registry.go: it makes a new key in place of a lost one, and allocates any length.
//   - value.go, valueLog.Read: after damage to the header of an encrypted log it returns noise.
//   - discard.go, InitDiscardStats: it takes the length and the numbers of DISCARD as they are.
//
// [Reads] and its [View] verify what a single read depends on:
//
//   - level_handler.go, levelHandler.get, and table/iterator.go: a block that fails its checksum
//     counts as absent keys, and nobody is told. So Badger's own verification is switched off.
//   - table/table.go, fetchIndex: it verifies an index and its Bloom filter only when it opens
//     them, though it reads those of an encrypted table again whenever its cache lacks them.
//
// [MakeDataKey] and [WithKey] keep Badger from making data keys:
//
//   - options.go, buildTableOptions: if a new key is due and cannot be stored, it ends the process.
//   - key_registry.go, LatestDataKey: it makes no first key, and then does not encrypt, if less
//     time has passed since 1970 than a key may last.
//
// [MarkDead] steers value.go, pickLog, which has no way to ask for a certain value log. [Logger]
// feeds Monitor and Stalls with Badger's messages.
//
// The safe position answers one more defect: memtable.go, logFile.iterate takes damage in a
// write-ahead log for its end.
//
// The engine itself answers these:
//
//   - Badger frees no space of replaced long values in a small store, nor of keys that are only
//     deleted. The engine rewrites mostly dead value logs, and forces compactions.
//   - Deleted keys come back if Badger moves values during deletions. The engine never lets it move
//     one.
//   - Two of the first compactions can overlap, and drop deletion markers. The engine lets Badger
//     discard nothing until tables have left level 0.
//   - Badger cuts off a damaged last value log, and uses the number of a missing one again. The
//     engine lists the logs in VLOGS, and adds an empty one before opening.
//
// # What remains unguarded
//
// The engine trusts Badger to commit a transaction atomically, and to flush a new table and the
// list of tables before it removes the old files. A page that cannot be read, or a damaged block,
// can still end the process in a compaction. So can a file system that shuts down while a log is
// created. After a failed compaction, a read may miss a key until the node has failed. To close the
// gaps in the detection of damage, Badger would have to:
//
//   - return a table iterator's error from levelHandler.get and from its merging iterators;
//   - fail a compaction on that error, before it replaces any table;
//   - verify a block before it parses it, and an index each time it loads it from the file.
package guard
