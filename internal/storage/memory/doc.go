// Package memory is the storage engine that keeps all data in memory.
//
// # Blocks
//
// Each of the 256 shards is a log. A write appends a record to a block of its shard, in the
// encoding of package record. A block is one []byte. So the garbage collector has few objects to
// look at, and they contain no pointers. An index maps a key's hash to the block and the offset of
// the key's newest record. It is an extendible hash table with one uint64 for each entry.
//
// When a newer record of its key is appended, a record is dead: its offset is added to its block's
// list of dead records. A deletion is a record too, a tombstone. It lives until the horizon passes
// it.
//
// # Rewrites
//
// A record of the same size and kind as the old one is written over it. That leaves nothing dead.
// The engine appends all the same while a reader copies from the shard without its lock, if the
// block is frozen (see Captures), and for evictable and hidden entries. A block notes which of its
// stretches were rewritten and when, so that a delta reads only those.
//
// # Cleaning
//
// The cleaner moves live records out of blocks with many dead ones, a little with each write. Then
// it releases these blocks. While a shard is being written to, the cleaner leaves many dead records
// there, because that makes cleaning cheap. Once the shard is at rest, Settle cleans on, until few
// are left.
//
// # Eviction
//
// The order of eviction is SIEVE, by blocks. Get sets a bit beside the block of an evictable entry.
// A hand goes over the blocks of all shards, from old to new. It clears the bits, and names the
// entries without one as victims. When the node has deleted these, the cleaner moves the survivors
// to a block that counts as passed. So they are safe until the next pass, while new entries that
// nobody reads go in this one.
//
// # Captures
//
// A capture freezes the blocks of its shard, and a block that came with a sync is frozen too. What
// a frozen block holds never changes. Records are only added at its end, and offsets at the end of
// its list of dead records. So a capture is a list of blocks and of their lengths. It copies no
// data and holds up no writer. It streams exactly what was live at its moment. Dead records must be
// left out: if the tombstone of a deleted key is gone, a dead record may be all that is left of the
// key, and would bring it back.
//
// A position in a shard is the sequence number of a block and an offset in that block. Whatever is
// written or moved after a capture has a higher position than everything that the capture holds. So
// a stream that was cut resumes at the position where the last block that was sent ended.
//
// # Scans
//
// A shard has no order of its own. Scans use two kinds of trees (package keytree), which hold keys
// without values. The key index has the keys of all shards. The order of a shard has its keys by
// slot, for Select and Tally. A tree is built when it is first needed, counts for MaxMemory, and is
// dropped after ten minutes without a use, or when a sync needs its space. Only the birth and the
// death of a key touch it, under the lock of the key's shard. So overwrites and Get pay nothing.
//
// A build holds a shard's lock for a few keys at a time, and writers keep the tree meanwhile. The
// first scan of a shard builds its order. A goroutine builds the key index.
//
// When a sync or a shard marker replaces a shard's table, its order goes with it. The key index
// stays, and the goroutine corrects it. First it adds the keys of the new table, while scans wait.
// Then it removes those that are gone, which scans skip until then.
//
// # Syncs
//
// A staging store builds full shards from the blocks that arrive, and copies only small ones. What
// goes on top of the base's shards is kept as a list of chunks. Install replaces the base's shards
// by the full ones, and adds the chunks to the others. It holds the locks of all shards meanwhile.
package memory
