package replog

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
// In a tombstone that is Expired, the LSN has the bit lsnExpired flipped. That mark and the IDs are
// written with feature.ExpiryMarks and feature.WriteIDs. They are in logs only, never in a store.
const (
	EntryHeader = 16
	entryIDSize = 16
	entryHasID  = 1 << 31
	lsnExpired  = 1 << 63
)

// ErrCorrupt is the error of DecodeEntry.
var ErrCorrupt = errors.New("log: corrupt entry")

// putEntryHeader writes the header of the entry that fills b.
func putEntryHeader(b []byte, records int, lsn cluster.LSN) {
	binary.LittleEndian.PutUint32(b, uint32(len(b)))
	binary.LittleEndian.PutUint32(b[4:], uint32(records))
	binary.LittleEndian.PutUint64(b[8:], uint64(lsn))
}

// putEntryID adds an ID to the header of the entry that fills b.
func putEntryID(b []byte, id WriteID) {
	binary.LittleEndian.PutUint32(b[4:], binary.LittleEndian.Uint32(b[4:])|entryHasID)
	binary.LittleEndian.PutUint64(b[EntryHeader:], id.Sender)
	binary.LittleEndian.PutUint64(b[EntryHeader+8:], id.Number)
}

// entryID returns the ID of an entry, or zero.
func entryID(b []byte) WriteID {
	if recordsOffset(b) == EntryHeader {
		return WriteID{}
	}
	b = b[EntryHeader:]
	return WriteID{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
}

// recordsOffset returns where the records of an entry begin.
func recordsOffset(b []byte) int {
	if binary.LittleEndian.Uint32(b[4:])&entryHasID != 0 {
		return EntryHeader + entryIDSize
	}
	return EntryHeader
}

// putRecords gives records an LSN, and writes them behind the header of the entry that fills b.
func putRecords(b []byte, recs []record.Record, lsn cluster.LSN) {
	b = b[:recordsOffset(b)]
	for i := range recs {
		r := &recs[i]
		if r.LSN = lsn; r.Expired {
			r.LSN ^= lsnExpired
		}
		b, r.LSN = record.Append(b, r), lsn
	}
}

func entrySize(b []byte) int { return int(binary.LittleEndian.Uint32(b)) }

// EntryLSN returns the LSN of the entry at the start of b.
func EntryLSN(b []byte) cluster.LSN { return cluster.LSN(binary.LittleEndian.Uint64(b[8:])) }

// DecodeEntry reads the entry at the start of b, and appends its records to recs. It returns the
// entry's LSN, the records and the entry's length. Keys and values are parts of b. It checks
// everything, because the bytes came from the network.
func DecodeEntry(b []byte, recs []record.Record) (cluster.LSN, []record.Record, int, error) {
	if len(b) < EntryHeader {
		return 0, recs, 0, fmt.Errorf("%w: %d bytes left, a header has %d",
			ErrCorrupt, len(b), EntryHeader)
	}
	size, count := entrySize(b), binary.LittleEndian.Uint32(b[4:])&^entryHasID
	lsn, head := EntryLSN(b), recordsOffset(b)
	if size < head || size > len(b) ||
		count == 0 || int(count) > (size-head)/record.HeaderSize {
		return 0, recs, 0, fmt.Errorf("%w: LSN %d: %d bytes for %d records, %d bytes left",
			ErrCorrupt, lsn, size, count, len(b))
	}
	rest := b[head:size]
	for range count {
		r, n, err := record.Decode(rest)
		if err != nil {
			return 0, recs, 0, fmt.Errorf("%w: LSN %d: %w", ErrCorrupt, lsn, err)
		}
		if r.Tombstone && r.LSN == lsn^lsnExpired {
			r.LSN, r.Expired = lsn, true
		} else if r.LSN != lsn {
			return 0, recs, 0, fmt.Errorf("%w: LSN %d holds a record of LSN %d",
				ErrCorrupt, lsn, r.LSN)
		}
		if err := r.Verify(); err != nil {
			return 0, recs, 0, fmt.Errorf("%w: LSN %d: %w", ErrCorrupt, lsn, err)
		}
		recs = append(recs, r)
		rest = rest[n:]
	}
	if len(rest) != 0 {
		return 0, recs, 0, fmt.Errorf("%w: LSN %d: %d bytes too many", ErrCorrupt, lsn, len(rest))
	}
	return lsn, recs, size, nil
}

// WriteID names a write in the log. The zero value is none.
type WriteID struct {
	Sender uint64 // drawn by each node when it opens
	Number uint64 // of the write's first try with an ID
}
