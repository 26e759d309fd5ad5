// Package journal keeps a node's replication log on disk.
//
// A journal is a row of segment files. Each holds frames, and each frame one run of log entries
// with the commit point of that moment. The package does not look into the entries.
// A frame that leaves the LSN as it is holds a note of the owner instead.
//
// # The safe position
//
// The owner of a journal also keeps a store, which follows the journal. Now and then the owner
// flushes both, and then records a [Position] elsewhere: the safe position. After a crash it gives
// that position to [Open], and replays the runs behind it ([Journal.Behind]).
//
// What lies before the safe position is the tail. It serves readers that are behind, and nothing
// depends on it. So Open reads only its headers, damage there only shortens it, and [Journal.Trim]
// removes it. To begin anew, the owner records the [Start] of another generation and opens that.
//
// # After a crash
//
// A loss of power may keep any of the writes since the last flush, in any order. Each checksum
// continues the one before it, from the header of a segment on, and each header names the last
// checksum of the segment before. The journal ends where that chain does. So it is a prefix of what
// was appended, and has all that was flushed.
//
// Whole frames may lie behind the break. If the same run were written into the gap again, as a
// replica would do, the chain would reach them, although they may be of a history that was given up
// since. So no process writes to a segment of an earlier one: it begins a new segment.
//
// A journal that was cut short by damage looks like one that ends there. Only a second witness can
// tell them apart: see [Options.Reached].
//
// # Format
//
// A segment is named GENERATION-NUMBER.journal. Numbers are little endian, and checksums CRC-32C.
//
//	header  byte format (1), uint64 generation, uint64 number, uint64 the LSN before it,
//	        uint32 the last checksum before it, int64 when it was made (Unix seconds),
//	        uint32 checksum of these
//	frame   uint32 checksum of the rest, uint32 length of the entries, uint64 the last LSN,
//	        the commit point (16 bytes group, uint64 epoch, uint64 LSN), the entries
//
// Zeros may follow the last frame.
//
// With [Options.Key] the format is 2. The entries of each frame are then sealed, with a key for the
// segment's name, and for their place: the frame's fields after the checksum, its offset (uint64),
// and the checksum before it. Length and checksum are those of the sealed bytes. So a torn frame
// ends the chain as before, and a whole one that fails authentication is damage.
package journal
