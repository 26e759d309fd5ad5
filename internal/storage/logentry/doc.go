// Package logentry encodes the entries of the replication log. The same bytes are in a node's
// memory, travel to its replicas, and lie in its journal:
//
//	uint32 length of the whole entry, uint32 number of records, uint64 LSN   (little endian)
//	[uint64 sender, uint64 number]   the ID of the write, if the number of records has bit 31
//	the records (package record), each with the entry's LSN
//
// In a tombstone that is Expired, the highest bit of the LSN is flipped. That mark and the IDs are
// in logs only, never in a store.
package logentry
