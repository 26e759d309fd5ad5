package queue

import (
	"slices"

	"github.com/hessonite/kv/internal/storage/badger/diskerr"
	"github.com/hessonite/kv/internal/storage/logentry"
	"github.com/hessonite/kv/internal/storage/record"
)

// keptBuffer and keptRecords are the largest buffers that an Encoder keeps for the next run.
const (
	keptBuffer  = 256 << 10
	keptRecords = 256
)

// Encoder turns entries back into those of the log, for the journal.
type Encoder struct {
	buf  []byte
	recs []record.Record
}

// Encode returns the encoding of a run. It is valid until the next call.
func (c *Encoder) Encode(run []*Entry) []byte {
	b := c.buf[:0]
	for _, e := range run {
		if len(e.Changes) == 0 {
			continue
		}
		recs := c.recs[:0]
		for i := range e.Changes {
			recs = append(recs, e.Changes[i].Record())
		}
		recs[0].Write = e.Write
		from, size := len(b), logentry.SizeOf(recs)
		b = slices.Grow(b, size)[:from+size]
		logentry.PutHeader(b[from:], recs, e.LSN)
		logentry.PutRecords(b[from:], recs, e.LSN)
		clear(recs)
		if cap(recs) <= keptRecords {
			c.recs = recs
		}
	}
	if cap(b) <= keptBuffer {
		c.buf = b
	}
	return b
}

// Decode appends the entries of an encoded run to a list.
func Decode(list []*Entry, b []byte) ([]*Entry, error) {
	var recs []record.Record
	for len(b) > 0 {
		lsn, decoded, size, err := logentry.Decode(b, recs[:0])
		if err != nil {
			return nil, diskerr.Damaged("%w", err)
		}
		e, err := NewEntry(lsn, decoded)
		if err != nil {
			return nil, err
		}
		list = append(list, e)
		recs = decoded
		b = b[size:]
	}
	return list, nil
}
