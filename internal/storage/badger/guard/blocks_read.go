package guard

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
)

// Blocks reads a table block by block. Unlike Badger's iterator, it goes on behind a damaged block.
// All its keys end with their versions.
type Blocks struct {
	table []byte
	key   *pb.DataKey
	index *fb.TableIndex
}

// TableEntry is one version of a key in a table.
type TableEntry struct {
	Key   []byte
	Value y.ValueStruct
}

// NewBlocks takes the content of a table file. It fails if the index is damaged. dk is the
// database's data key, or nil.
func NewBlocks(table []byte, dk *pb.DataKey) (*Blocks, error) {
	stored := readIndex(table)
	if !stored.sound() {
		return nil, errors.New(badIndex)
	}
	return &Blocks{table, dk, fb.GetRootAsTableIndex(decrypt(stored.data, dk), 0)}, nil
}

// Len returns the number of blocks.
func (b *Blocks) Len() int { return b.index.OffsetsLength() }

// MaxVersion returns the highest version in the table.
func (b *Blocks) MaxVersion() uint64 { return b.index.MaxVersion() }

// Filter returns a copy of the table's Bloom filter, which is empty if the table has none.
func (b *Blocks) Filter() y.Filter { return bytes.Clone(b.index.BloomFilterBytes()) }

// FirstKey returns a copy of the key with which a block begins, even if that block is damaged.
func (b *Blocks) FirstKey(i int) []byte {
	var block fb.BlockOffset
	b.index.Offsets(&block, i)
	return bytes.Clone(block.KeyBytes())
}

// Entries returns the entries of a block, or false if it is damaged. Their values may share the
// table's memory.
//
// A block has its entries, their offsets, and their number. An entry has the length of the prefix
// that its key shares with the block's first key, the length of the rest, that rest, and the value.
func (b *Blocks) Entries(i int) (entries []TableEntry, sound bool) {
	var block fb.BlockOffset
	b.index.Offsets(&block, i)
	stored := readBlock(b.table, int(block.Offset()), int(block.Offset()+block.Len()), b.key)
	if !stored.sound() {
		return nil, false
	}
	data := stored.data
	count := int(binary.BigEndian.Uint32(data[len(data)-4:]))
	end := len(data) - 4 - 4*count
	offsets := data[end:]
	entries = make([]TableEntry, count)
	for j := count - 1; j >= 0; j-- {
		start := int(binary.NativeEndian.Uint32(offsets[4*j:]))
		entry := data[start:end]
		shared := binary.NativeEndian.Uint16(entry)
		valueAt := 4 + int(binary.NativeEndian.Uint16(entry[2:]))
		entries[j].Key = slices.Concat(block.KeyBytes()[:shared], entry[4:valueAt])
		entries[j].Value.Decode(entry[valueAt:])
		end = start
	}
	return entries, true
}
