package node

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
)

// An entry of the log is encoded once, when it is appended. The same bytes go to every replica and
// into its log:
//
//	uint32 length of the whole entry, uint32 number of records, uint64 LSN   (little endian)
//	[uint64 sender, uint64 number]   the ID of the write, if the number of records has entryHasID
//	the records (package record), each with the entry's LSN
//
// IDs are written from cluster.ServiceLevel on. They are in logs only, never in a store.
const (
	entryHeader = 16
	entryIDSize = 16
	entryHasID  = 1 << 31
)

var errEntry = errors.New("log: corrupt entry")

// putEntryHeader writes the header of the entry that fills b.
func putEntryHeader(b []byte, records int, lsn cluster.LSN) {
	binary.LittleEndian.PutUint32(b, uint32(len(b)))
	binary.LittleEndian.PutUint32(b[4:], uint32(records))
	binary.LittleEndian.PutUint64(b[8:], uint64(lsn))
}

// putEntryID adds an ID to the header of the entry that fills b.
func putEntryID(b []byte, id writeID) {
	binary.LittleEndian.PutUint32(b[4:], binary.LittleEndian.Uint32(b[4:])|entryHasID)
	binary.LittleEndian.PutUint64(b[entryHeader:], id.sender)
	binary.LittleEndian.PutUint64(b[entryHeader+8:], id.number)
}

// entryID returns the ID of an entry, or zero.
func entryID(b []byte) writeID {
	if recordsOffset(b) == entryHeader {
		return writeID{}
	}
	b = b[entryHeader:]
	return writeID{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
}

// recordsOffset returns where the records of an entry begin.
func recordsOffset(b []byte) int {
	if binary.LittleEndian.Uint32(b[4:])&entryHasID != 0 {
		return entryHeader + entryIDSize
	}
	return entryHeader
}

// putRecords gives records an LSN, and writes them behind the header of the entry that fills b.
func putRecords(b []byte, recs []record.Record, lsn cluster.LSN) {
	b = b[:recordsOffset(b)]
	for i := range recs {
		recs[i].LSN = lsn
		b = record.Append(b, &recs[i])
	}
}

func entrySize(b []byte) int        { return int(binary.LittleEndian.Uint32(b)) }
func entryLSN(b []byte) cluster.LSN { return cluster.LSN(binary.LittleEndian.Uint64(b[8:])) }

// decodeEntry reads the entry at the start of b, and appends its records to recs. It returns the
// entry's LSN, the records and the entry's length. Keys and values are parts of b. It checks
// everything, because the bytes came from the network.
func decodeEntry(b []byte, recs []record.Record) (cluster.LSN, []record.Record, int, error) {
	if len(b) < entryHeader {
		return 0, recs, 0, fmt.Errorf("%w: %d bytes left, a header has %d",
			errEntry, len(b), entryHeader)
	}
	size, count := entrySize(b), binary.LittleEndian.Uint32(b[4:])&^entryHasID
	lsn, head := entryLSN(b), recordsOffset(b)
	if size < head || size > len(b) ||
		count == 0 || int(count) > (size-head)/record.HeaderSize {
		return 0, recs, 0, fmt.Errorf("%w: LSN %d: %d bytes for %d records, %d bytes left",
			errEntry, lsn, size, count, len(b))
	}
	rest := b[head:size]
	for range count {
		r, n, err := record.Decode(rest)
		if err != nil {
			return 0, recs, 0, fmt.Errorf("%w: LSN %d: %w", errEntry, lsn, err)
		}
		if r.LSN != lsn {
			return 0, recs, 0, fmt.Errorf("%w: LSN %d holds a record of LSN %d",
				errEntry, lsn, r.LSN)
		}
		if err := r.Verify(); err != nil {
			return 0, recs, 0, fmt.Errorf("%w: LSN %d: %w", errEntry, lsn, err)
		}
		recs = append(recs, r)
		rest = rest[n:]
	}
	if len(rest) != 0 {
		return 0, recs, 0, fmt.Errorf("%w: LSN %d: %d bytes too many", errEntry, lsn, len(rest))
	}
	return lsn, recs, size, nil
}
