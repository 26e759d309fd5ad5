package layout

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/hessonite/kv/cluster"
)

// Badger reads and verifies all of a long value, even for a caller that needs only its header. So a
// long entry has a label in its table, from which a scan of keys takes the LSN.
//
// The label is the entry's expiry time for Badger, which is the only field that Badger keeps beside
// the pointer to a value. Its two highest bits are set, so that no flipped bit makes it a time that
// comes. Then follow 14 bits of a checksum, and 48 of the LSN. Only entries with a checksum have a
// label, because earlier releases would miscount their size. Entries that expire have none: there
// is no room for both.

const (
	// LabelSize is by how many bytes a label makes an entry longer, in Badger's logs and tables.
	LabelSize = binary.MaxVarintLen64 - 1

	labelMark = 3 << 62
	lsnBits   = 48
)

// Label returns the label for the flags and the value that the database gets for a key, or 0.
func Label(key []byte, meta byte, value []byte) uint64 {
	if !hasLabel(meta) || len(value) < ValueThreshold {
		return 0
	}
	if lsn := binary.LittleEndian.Uint64(value); lsn != 0 && lsn < 1<<lsnBits {
		return label(key, meta, lsn)
	}
	return 0
}

// ParseLabel returns the LSN of an entry, if it has a sound label.
func ParseLabel(key []byte, meta byte, l uint64) (cluster.LSN, bool) {
	lsn := l & (1<<lsnBits - 1)
	return cluster.LSN(lsn), l != 0 && hasLabel(meta) && l == label(key, meta, lsn)
}

// MayBeLabel reports whether a number is 0, or has the form of a label.
func MayBeLabel(l uint64) bool { return l == 0 || l&labelMark == labelMark }

func hasLabel(meta byte) bool { return meta&^FlagEvictable == FlagLong|FlagSum }

func label(key []byte, meta byte, lsn uint64) uint64 {
	sum := crc32.Update(uint32(meta), castagnoli, key)
	sum = crc32.Update(sum, castagnoli, binary.LittleEndian.AppendUint64(nil, lsn))
	return labelMark | uint64(sum)<<lsnBits | lsn
}
