package vlog

import (
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"
	"testing"
)

// An entry is found behind any damage.
func FuzzWalk(f *testing.F) {
	entry := append([]byte{0, 4, 9, 5, 0}, "k76543210value"...)
	entry = binary.BigEndian.AppendUint32(entry, crc32.Checksum(entry, castagnoli))
	f.Add(entry[:9])
	for zeros := range 20 {
		f.Add(make([]byte, zeros))
	}
	f.Fuzz(func(t *testing.T, damage []byte) {
		var last Entry
		_, complete, _ := Walk(slices.Concat(make([]byte, HeaderSize), damage, entry),
			func(e Entry) error { last = e; return nil })
		key, _, _ := last.Key(nil)
		if complete && (string(key) != "k" || int64(last.Size) != EntrySize(1, 5)) {
			t.Errorf("got the entry %+v", last)
		}
	})
}

func FuzzLedger(f *testing.F) {
	f.Add([]byte{1, 9, 3, 100, 9, 127})
	f.Fuzz(func(t *testing.T, b []byte) {
		var l Ledger
		decodeLedger(b)
		l.highest, l.least = decodeLedger(
			binary.LittleEndian.AppendUint32(slices.Clone(b), crc32.Checksum(b, castagnoli)))
		if highest, least := decodeLedger(l.encode()); highest != l.highest ||
			!maps.Equal(least, l.least) {
			t.Errorf("got %d and %v, want %+v", highest, least, l)
		}
	})
}
