package layout

import (
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/hessonite/kv/cluster"
)

// Badger does not verify the blocks of its tables when it reads them, and a compaction gives a
// damaged block a fresh checksum. So an entry may end with a checksum of its own: a CRC-32C of its
// slot, key, flags, LSN, expiry and value.
//
// Of a long value it covers only the first summedBytes. Badger verifies all of such a value at each
// read, this checksum included. What it does not verify is that the value belongs to the key.

const (
	// FlagSum marks an entry with a checksum. It has two bits, so that one flipped bit cannot turn
	// the checksum into a part of the value.
	FlagSum = 0x30
	// SumSize is the length of the checksum.
	SumSize = crc32.Size

	summedBytes = 64
)

var (
	errUnreadable = errors.New("its value is missing or fails verification")
	errChecksum   = errors.New("it does not match its checksum")
)

func checksum(key []byte, meta byte, value []byte) uint32 {
	if meta&FlagLong != 0 {
		value = value[:min(len(value), summedBytes)]
	}
	return crc32.Update(crc32.Update(uint32(meta), castagnoli, key), castagnoli, value)
}

// Encode returns the flags and the value that the database gets, with or without a checksum.
func (c *Change) Encode(withSum bool) (meta byte, value []byte) {
	if !withSum {
		return c.Meta, c.Value
	}
	meta = c.Meta | FlagSum
	if len(c.Value)+SumSize >= ValueThreshold {
		meta |= FlagLong
	}
	// NewChange has left space, so this does not copy the value.
	return meta, binary.LittleEndian.AppendUint32(c.Value, checksum(c.Key, meta, c.Value))
}

// Decoded is what the database holds for a key of data.
type Decoded struct {
	LSN       cluster.LSN
	ExpiresAt int64
	Body      []byte // the user's value
}

// Decode verifies and decodes an entry. The result shares the memory of value.
func Decode(key []byte, meta byte, value []byte) (d Decoded, err error) {
	if len(value) < Overhead(meta) { // Badger returns nothing for a value that it cannot read
		return d, errUnreadable
	}
	if meta&FlagSum != 0 {
		end := len(value) - SumSize
		if binary.LittleEndian.Uint32(value[end:]) != checksum(key, meta, value[:end]) {
			return d, errChecksum
		}
		value = value[:end]
	}
	d.LSN, d.ExpiresAt, d.Body, err = DecodeHeader(meta, value)
	return d, err
}

// Overhead returns by how many bytes a stored value is longer than the user's.
func Overhead(meta byte) int {
	if meta&FlagSum != 0 {
		return HeaderSize(meta) + SumSize
	}
	return HeaderSize(meta)
}
