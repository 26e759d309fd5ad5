package raftstore

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/hessonite/kv/internal/codec"
)

// entryFormat is the version of an entry's encoding. The fields are: type, term, time, extensions,
// data.
const entryFormat = 1

// EncodeEntry returns an entry as it is stored, without its index.
func EncodeEntry(l *raft.Log) []byte {
	b := make([]byte, 0, len(l.Data)+len(l.Extensions)+32)
	b = append(b, entryFormat, byte(l.Type))
	b = binary.AppendUvarint(b, l.Term)
	at := int64(0)
	if !l.AppendedAt.IsZero() {
		at = l.AppendedAt.UnixNano()
	}
	b = binary.AppendVarint(b, at)
	b = binary.AppendUvarint(b, uint64(len(l.Extensions)))
	b = append(b, l.Extensions...)
	return append(b, l.Data...)
}

// DecodeEntry is the inverse of EncodeEntry.
func DecodeEntry(b []byte, index uint64, l *raft.Log) error {
	d := codec.Decoder{B: b}
	format := d.U8()
	*l = raft.Log{Index: index, Type: raft.LogType(d.U8()), Term: d.Uvarint()}
	if at := d.Varint(); at != 0 {
		l.AppendedAt = time.Unix(0, at)
	}
	// Copies, because b belongs to bbolt. An empty field is nil.
	l.Extensions = append([]byte(nil), d.Bytes()...)
	l.Data = append([]byte(nil), d.B...)
	if format != entryFormat || d.Err != nil {
		return fmt.Errorf("%w: entry %d of the log does not decode", ErrDamaged, index)
	}
	return nil
}
