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
//	the records (package record), each with the entry's LSN
const entryHeader = 16

var errEntry = errors.New("log: corrupt entry")

// putEntryHeader writes the header of the entry that fills b.
func putEntryHeader(b []byte, records int, lsn cluster.LSN) {
	binary.LittleEndian.PutUint32(b, uint32(len(b)))
	binary.LittleEndian.PutUint32(b[4:], uint32(records))
	binary.LittleEndian.PutUint64(b[8:], uint64(lsn))
}

// putRecords gives records an LSN, and writes them behind the header of the entry that fills b.
func putRecords(b []byte, recs []record.Record, lsn cluster.LSN) {
	b = b[:entryHeader]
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
	size, count := entrySize(b), binary.LittleEndian.Uint32(b[4:])
	lsn := entryLSN(b)
	if size < entryHeader || size > len(b) ||
		count == 0 || int(count) > (size-entryHeader)/record.HeaderSize {
		return 0, recs, 0, fmt.Errorf("%w: LSN %d: %d bytes for %d records, %d bytes left",
			errEntry, lsn, size, count, len(b))
	}
	rest := b[entryHeader:size]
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
