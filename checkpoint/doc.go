// Package checkpoint defines the format in which the content of shards travels. On the wire each
// section is one frame. In a backup file each section is preceded by the lengths of its head and
// its body, two uint32.
//
// It is for tools that read backups, which need only [Verify] and [BackupReader]. A service does
// not need it. [Writer], [Reader], [Sink], [Source] and [Progress] are what the store itself writes
// backups and syncs replicas with.
//
// # Idea
//
// A checkpoint is a sequence of sections, each with a small head and a body:
//
//	header            what follows: history, shards, expected size
//	slots             in a backup only: which slots the group held
//	for each shard:
//	  shard           its kind (full or delta), the LSN at which it is exact, its horizon
//	  blocks          runs of encoded records (package record), later ones replace earlier ones
//	  shard end       numbers of blocks, bytes and entries, and a checksum over the blocks' checksums
//	end               the same over all shards
//
// The body of a block is sent from where it lies, and kept where it arrives. This package never
// copies it.
//
// Every section has a number, the tag of its stream, its length and a CRC-32C. Its head has a
// CRC-32C of its own. So a [Reader] finds a section that is missing, repeated, moved, damaged or of
// another stream at its place, before anyone looks at the content. A stream that was cut is never
// mistaken for a whole one. If the link has already verified a body by the same checksum, the
// Reader does not compute it again ([SumSource]).
//
// A Reader allocates no more than what has arrived and its [Limits] allow. It does not parse
// records. The store that receives a block does.
//
// The token of a block names the place behind it. After a cut, the sender can go on from there.
// Only the sender understands the token.
//
// # Format
//
// All numbers are little endian. The head of each section:
//
//	offset  size  field
//	0       1     kind: 1 header, 2 shard, 3 block, 4 shard end, 5 end, 6 slots
//	1       1     compression: 0; others are reserved
//	2       2     length of the token, at most 4096; 0 but in a block
//	4       4     number of the section, from 0
//	8       8     tag of the stream
//	16      4     length of the body
//	20      4     CRC-32C of the body
//	24      4     entries in the block; 0 but in a block
//	28      …     token
//	…       4     CRC-32C of all that
//
// The body of a header:
//
//	8   "hessckpt"
//	2   version of the format, 0; the highest bit is Header.Exact
//	2   length of the cluster's name, then the name
//	8   LSN that the receiver has to hold already; 0: none
//	8   bytes expected, 8 entries expected; -1: not known
//	2   number of shards, then one byte for each
//	…   history, as cluster.History.AppendBinary writes it
//
// The body of a slots section is the text of a cluster.SlotSet: "0-5460,7000".
//
// The body of a shard section:
//
//	1   shard
//	1   kind: 0 full, 1 delta
//	1   1 if it goes on behind a token, else 0
//	8   LSN, 8 horizon, 8 LSN above which a delta begins
//	8   bytes expected, 8 entries expected; -1: not known
//
// The body of a block is what the sending store wrote. The body of a shard end, and of the end:
//
//	4   shards (1 in a shard end), 4 blocks
//	8   bytes of all blocks, 8 entries
//	4   CRC-32C over the checksums of the blocks in order; in the end, over those of the shard ends
//
// Released versions of the format stay readable for ever. The folder testdata holds a file of each.
//
// # Backups
//
// A backup is a checkpoint file that meets further conditions, which a [BackupReader] checks:
//
//   - It holds every shard, all of them at one LSN. An incremental one of an archive leaves out
//     shards without changes, but not all.
//   - It is full or incremental. In a full backup, the header's "LSN that the receiver has to hold
//     already" is 0. An incremental one holds a delta above that LSN for each shard. It may
//     hold a shard in full instead, which replaces what was there. It may be exact: see [Header].
//   - It names the slots of the group.
//   - Nothing follows its end.
//
// The whole file may be compressed with zstd, with a window of at most 128 MiB.
//
// [Verify] reads a backup and reports what it is of, or where the first damage lies.
//
// # Progress
//
// [Progress] counts how far a sync has come, and estimates when it will be done. The receiving end
// uses it.
package checkpoint
