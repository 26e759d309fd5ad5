package vlog

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// End says that everything in the value logs up to number last has a version up to seq.
type End struct{ Last, Seq uint64 }

var endsTable = crc32.MakeTable(crc32.Castagnoli)

// EncodeEnds returns what META says about the value logs of a content. An end takes some four
// bytes: it is written as the distance from the one before it.
func EncodeEnds(id uint64, ends []End) []byte {
	b := binary.LittleEndian.AppendUint64(nil, id)
	var before End
	for _, en := range ends {
		b = binary.AppendUvarint(b, en.Last-before.Last)
		b = binary.AppendUvarint(b, en.Seq-before.Seq)
		before = en
	}
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, endsTable))
}

// DecodeEnds returns the ends that belong to a content. It returns none if b is not whole or
// belongs to another one: the ends only save work.
func DecodeEnds(id uint64, b []byte) (ends []End) {
	n := len(b) - crc32.Size
	if n < 8 || binary.LittleEndian.Uint32(b[n:]) != crc32.Checksum(b[:n], endsTable) ||
		binary.LittleEndian.Uint64(b) != id {
		return nil
	}
	d := layout.Decoder{Rest: b[8:n]}
	for en := (End{}); len(d.Rest) > 0 && d.Err == nil; {
		en.Last += d.Uint()
		en.Seq += d.Uint()
		ends = append(ends, en)
	}
	if d.Err != nil {
		return nil
	}
	return ends
}
