package logentry

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

// HeaderSize is the length of an entry's header without an ID.
const HeaderSize = 16

const (
	idSize     = 16
	hasID      = 1 << 31
	lsnExpired = 1 << 63
)

// ErrCorrupt is the error of Decode.
var ErrCorrupt = errors.New("log: corrupt entry")

// SizeOf returns the length of the entry that has these records. The first one has the write's ID.
func SizeOf(recs []record.Record) int {
	size := HeaderSize
	for i := range recs {
		size += recs[i].Size()
	}
	if len(recs) > 0 && recs[0].Write.Sender != 0 {
		size += idSize
	}
	return size
}

// PutHeader writes the header of the entry that fills b.
func PutHeader(b []byte, recs []record.Record, lsn cluster.LSN) {
	count := uint32(len(recs))
	if count > 0 && recs[0].Write.Sender != 0 {
		count |= hasID
		binary.LittleEndian.PutUint64(b[HeaderSize:], recs[0].Write.Sender)
		binary.LittleEndian.PutUint64(b[HeaderSize+8:], recs[0].Write.Number)
	}
	binary.LittleEndian.PutUint32(b, uint32(len(b)))
	binary.LittleEndian.PutUint32(b[4:], count)
	binary.LittleEndian.PutUint64(b[8:], uint64(lsn))
}

// PutRecords gives records an LSN, and writes them behind the header of the entry that fills b.
func PutRecords(b []byte, recs []record.Record, lsn cluster.LSN) {
	b = b[:recordsOffset(b)]
	for i := range recs {
		r := &recs[i]
		r.LSN = lsn
		if r.Expired {
			r.LSN ^= lsnExpired
		}
		b, r.LSN = record.Append(b, r), lsn
	}
}

// recordsOffset returns where the records of an entry begin.
func recordsOffset(b []byte) int {
	if binary.LittleEndian.Uint32(b[4:])&hasID != 0 {
		return HeaderSize + idSize
	}
	return HeaderSize
}

// ID returns the ID of the entry at the start of b, or zero.
func ID(b []byte) record.WriteID {
	if recordsOffset(b) == HeaderSize {
		return record.WriteID{}
	}
	b = b[HeaderSize:]
	return record.WriteID{
		Sender: binary.LittleEndian.Uint64(b), Number: binary.LittleEndian.Uint64(b[8:]),
	}
}

// Size returns the length of the entry at the start of b.
func Size(b []byte) int { return int(binary.LittleEndian.Uint32(b)) }

// LSN returns the LSN of the entry at the start of b.
func LSN(b []byte) cluster.LSN { return cluster.LSN(binary.LittleEndian.Uint64(b[8:])) }

// HasKey reports whether f is true for a record of the entry at the start of b. A record that does
// not decode counts as such a one.
func HasKey(b []byte, f func(slot cluster.Slot, key []byte) bool) bool {
	for rest := b[recordsOffset(b):Size(b)]; len(rest) > 0; {
		r, n, err := record.Decode(rest)
		if err != nil || f(r.Slot, r.Key) {
			return true
		}
		rest = rest[n:]
	}
	return false
}

// Decode reads the entry at the start of b, and appends its records to recs. It returns the
// entry's LSN, the records and the entry's length. Keys and values are parts of b. It checks
// everything, because the bytes came from the network or from a disk.
func Decode(b []byte, recs []record.Record) (cluster.LSN, []record.Record, int, error) {
	if len(b) < HeaderSize {
		return 0, recs, 0, fmt.Errorf("%w: %d bytes left, a header has %d",
			ErrCorrupt, len(b), HeaderSize)
	}
	size, count := Size(b), binary.LittleEndian.Uint32(b[4:])&^hasID
	lsn, head := LSN(b), recordsOffset(b)
	if size < head || size > len(b) ||
		count == 0 || int(count) > (size-head)/record.HeaderSize {
		return 0, recs, 0, fmt.Errorf("%w: LSN %d: %d bytes for %d records, %d bytes left",
			ErrCorrupt, lsn, size, count, len(b))
	}
	rest, first := b[head:size], len(recs)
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
	recs[first].Write = ID(b)
	return lsn, recs, size, nil
}
