// Package receiver is the replica's end of a sync. Package sender is the primary's end.
//
// The node's driver starts one [Attempt] at a time. An attempt dials the primary and offers what
// the node has (attempt.go). It receives shards into a staging store (receive.go), replays the log
// (replay.go), and stays to follow the primary. It reports to the state machine by events.
//
// # The steps of a sync
//
// A replica that is new, or has fallen behind, gets what it lacks from its primary in a sync. A
// sync can fail halfway. So the replica keeps its existing data, the base, and collects the
// incoming data in a staging store:
//
//  1. The replica says what it has, and the primary answers with what it will send.
//  2. The replica receives shards into the staging store.
//  3. It replays the log, to get the writes that came meanwhile.
//  4. It installs the staging store, which atomically becomes the new base.
//  5. From then on, it follows the log.
//
// Until step 4, the old base is intact, so the replica can still serve reads, and can even be
// promoted. Capitalized words such as Stale and Failed are the states of package replica.
//
// # Offer and answer
//
// The replica's offer has the history and the last LSN of its base, the LSN of each shard's last
// change, and whatever an unfinished sync has staged.
//
// A replica that is only behind, say at LSN 100, gets the first of these that is possible:
//
//  1. The log, if that still has all records after LSN 100. The replica applies them directly to
//     its base.
//  2. A delta for each shard, with the keys that were written after LSN 100, and tombstones for
//     those that were deleted.
//  3. The full shard, if its horizon is above LSN 100, so that tombstones may be missing. A new
//     replica gets all shards in full.
//
// A replica that has diverged holds records that the new primary never got, which a comparison of
// the two histories shows. Such a replica always uses a staging store, and the install discards the
// extra records. Status.DroppedTail counts them. It reverts the shards that they have changed
// (diverged.go), and the other shards are only behind:
//
//  1. The first answer shows where the histories part, say at LSN 100.
//  2. The replica reads from its base which keys it has changed above LSN 100, and offers again
//     with that list. It needs no log for that, so a restart makes no difference.
//  3. The primary sends a delta above LSN 100, and in it also the listed keys, with their own LSNs.
//  4. The install removes the listed keys, and then applies the delta.
//
// A diverged shard comes in full instead if either side's horizon is above LSN 100, if the list
// would exceed 8 MiB, or if the cluster is below feature level 12.
//
// A sync that is under way continues. Each staged shard is only behind, from the LSN at which it
// was copied. For a shard that has partly arrived, the offer has a resume token. If the primary
// still knows that token, it sends only the rest.
//
// A replica on disk asks for everything if much has changed. It would have to merge anything less
// key by key, and takes no log meanwhile. So it begins a staging store for all shards, and offers
// again, in these cases:
//
//   - The answer has more than an eighth of the shards in full.
//   - More than an eighth of its entries have arrived, and at least 25,000. The primary cannot tell
//     the size of a delta beforehand.
//
// The replica decides, because it needs the disk space for a second copy. Without that, it merges.
//
// # Receiving
//
// The replica first checks that the staging store will fit into MaxMemory or onto the disk. The
// shards then arrive in the format of package checkpoint, whose numbered and checksummed sections
// show anything that is missing, repeated or corrupt. A sync has one stream, or two from four
// processors on, so that the service keeps a processor.
//
// An offer, its answer and the transfer form a round. After each round the replica makes a new
// offer. Usually the log has all the rest. If new writes have pushed those records out, the primary
// sends deltas, and another round follows. The primary keeps the tombstones that those need while
// the link lasts. If the replica falls behind the log, it keeps them until the replica has had time
// to come back.
//
// # Catching up
//
// Each shard is an exact snapshot at one LSN, but these LSNs differ. So the replica replays the log
// from the lowest of them, and skips each change that its shard already contains.
//
// It must compare with the LSN of the shard, and not with that of the key. Suppose that a key was
// written at LSN 110 and deleted at 120, and that its shard was copied at 150, without the
// tombstone. The key has no LSN to compare with, so the replica would apply record 110, and the key
// would return.
//
// The log keeps growing, so the replica may never reach its very end. It counts as caught up when
// it is at most 200 ms behind.
//
// # Installing
//
// A base must show one point in the log. So the replica installs only when it has caught up, and
// all shards are at the same LSN. After a crash, it has the old base or the new one, never a
// mixture:
//
//   - In memory, the engine swaps the shards while it holds all their locks.
//   - On disk, if all shards came in full, the staging store is a database of its own. The engine
//     flushes it, and then names it in the file CURRENT.
//   - On disk otherwise, the staging store is a file. The engine flushes it, commits an install
//     marker, and merges the file into the base. If the process dies meanwhile, Open finds the
//     marker and finishes the merge. Readers see the old data until one final transaction.
//
// An install is never cancelled halfway. If it makes no progress for a minute, the node becomes
// Failed.
//
// # Following the log
//
// The link stays open, and the primary sends records as it appends them. A replica on disk
// acknowledges a record only after writing it. It also copies each record into its own log, which
// it will need if it becomes the primary.
//
// An idle primary sends heartbeats, so the replica closes a link that is silent for LinkTimeout. A
// large value that is still arriving does not count as silence, if the transport implements
// transport.ArrivalCounter.
//
// # Attempts and failures
//
// An attempt is one try to sync and then to follow the log. Each of its phases has a time limit,
// which counts from the last progress. Progress is data that arrives, work that the replica's disk
// takes for the staging store, and a primary that reports that it is still reading a shard.
//
// When an attempt fails, the node's state machine gets one event with the reason, and the next
// attempt continues with the same staging store. That store does not survive a restart. The replica
// also drops it if it no longer fits the base, or if a failover has moved the end of the history
// that the base and the primary have in common.
//
// A late message must not disturb a later attempt. So each message names the group, the term, the
// attempt and the incarnations of both nodes, and is dropped unless all of them match.
//
// A member never stops trying. It stays Stale, and meanwhile answers AtLeast reads from its base.
//
// A node that is still joining gives up when no byte has arrived for SyncPatience, and returns to
// its earlier state and data. An unsure member keeps waiting while no primary answers, because it
// may hold the only copy. Join then starts again, until its context ends. Replicate has already
// added the node to the group, so it asks the coordinator to remove it, and returns an error. If
// the coordinator does not answer, that error is ErrUnconfirmed. The node is then Unassigned, and
// keeps asking.
package receiver
