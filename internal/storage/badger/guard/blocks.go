package guard

import (
	"bytes"
	"crypto/aes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sort"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
)

// A table is a series of blocks, followed by their index and its length. Each block, and the table
// itself, ends with a checksum (a protocol buffer) and the length of that. The table's checksum
// covers the index as it is stored. That of a block is encrypted with the block. Whatever is
// encrypted is followed by its IV.

// Keys is a range of keys. To is not in it. The zero value has all keys.
type Keys struct{ From, To []byte }

// summed is a run of bytes in a table, with the checksum that it should have.
type summed struct {
	at   int
	data []byte
	sum  uint32
}

// syndrome is zero if the bytes match their checksum.
func (s summed) syndrome() uint32 { return crc32.Checksum(s.data, castagnoli) ^ s.sum }

func (s summed) sound() bool { return len(s.data) > 0 && s.syndrome() == 0 }

// badPart is the error for a block or an index that does not match its checksum.
type badPart struct {
	what string
	end  int                       // of the part, with its checksum
	read func(table []byte) summed // reads the part again
}

func (p *badPart) Error() string { return p.what }

const badIndex = "the index is damaged, or the file was cut short"

// IsBadIndex reports whether an error of [Tables.Verify] is about the table's index.
func IsBadIndex(err error) bool {
	part, ok := errors.AsType[*badPart](err)
	return ok && part.what == badIndex
}

// IsBadBlock reports whether an error of [Tables.Verify] is about one of the table's blocks.
func IsBadBlock(err error) bool {
	part, ok := errors.AsType[*badPart](err)
	return ok && part.what != badIndex
}

// cutLast takes a length from the end of data, and then as many bytes.
func cutLast(data []byte) (rest, last []byte) {
	end := len(data) - 4
	if end < 0 || uint64(binary.BigEndian.Uint32(data[end:])) > uint64(end) {
		return nil, nil
	}
	start := end - int(binary.BigEndian.Uint32(data[end:]))
	return data[:start], data[start:end]
}

func cutChecksum(data []byte) (rest []byte, sum uint32) {
	rest, last := cutLast(data)
	wide, err := decodeChecksum(last)
	if err != nil || wide>>32 != 0 {
		return nil, 0
	}
	return rest, uint32(wide)
}

func readIndex(table []byte) summed {
	rest, sum := cutChecksum(table)
	rest, index := cutLast(rest)
	return summed{len(rest), index, sum}
}

func readBlock(table []byte, at, end int, dk *pb.DataKey) summed {
	data, sum := cutChecksum(decrypt(table[at:end:len(table)], dk))
	return summed{at, data, sum}
}

// decrypt returns nil for bytes that cannot be decrypted.
func decrypt(data []byte, dk *pb.DataKey) []byte {
	if dk == nil {
		return data
	}
	n := len(data) - aes.BlockSize
	if n <= 0 {
		return nil
	}
	plain, _ := y.XORBlockAllocate(data[:n], dk.Data, data[n:]) // ReadDataKey has checked the key
	return plain
}

// verifyBlocks checks the index of a table, and the blocks that may have some of the keys. It
// returns the table's highest version.
func verifyBlocks(table []byte, dk *pb.DataKey, keys Keys) (highest uint64, err error) {
	stored := readIndex(table)
	if !stored.sound() {
		return 0, &badPart{badIndex, len(table), readIndex}
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("it cannot be read: %v", r)
		}
	}()
	index := fb.GetRootAsTableIndex(decrypt(stored.data, dk), 0)
	count := index.OffsetsLength()
	if count == 0 { // Badger would end the process
		return 0, errors.New("the index names no blocks")
	}
	var block fb.BlockOffset
	firstFrom := func(key []byte) int {
		return sort.Search(count, func(i int) bool {
			return index.Offsets(&block, i) && bytes.Compare(y.ParseKey(block.KeyBytes()), key) >= 0
		})
	}
	if keys.To != nil {
		count = min(count, firstFrom(keys.To)+1) // a reader looks at the key behind its range
	}
	for i := max(0, firstFrom(keys.From)-1); i < count; i++ {
		index.Offsets(&block, i)
		at, end := int(block.Offset()), int(block.Offset()+block.Len())
		read := func(table []byte) summed { return readBlock(table, at, end, dk) }
		if !read(table).sound() {
			return 0, &badPart{fmt.Sprintf("the block at byte %d fails its checksum", at), end, read}
		}
	}
	return index.MaxVersion(), nil
}
