package raftstore

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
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
	bad := func() error {
		return fmt.Errorf("%w: entry %d of the log does not decode", ErrDamaged, index)
	}
	if len(b) < 2 || b[0] != entryFormat {
		return bad()
	}
	*l = raft.Log{Index: index, Type: raft.LogType(b[1])}
	b = b[2:]
	var n int
	if l.Term, n = binary.Uvarint(b); n <= 0 {
		return bad()
	}
	b = b[n:]
	at, n := binary.Varint(b)
	if n <= 0 {
		return bad()
	}
	if at != 0 {
		l.AppendedAt = time.Unix(0, at)
	}
	b = b[n:]
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return bad()
	}
	b = b[n:]
	if size > 0 {
		l.Extensions = append([]byte(nil), b[:size]...)
	}
	if len(b) > int(size) {
		l.Data = append([]byte(nil), b[size:]...)
	}
	return nil
}
