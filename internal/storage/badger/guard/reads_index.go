package guard

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math/bits"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"
)

// An index is a flat buffer. In this order it has a header, the Bloom filter, a list with the place
// of each block's entry, and the entries. An entry points to a description of its fields, and is
// followed by the block's first key.
const (
	// placesField is the field of the header that has the list.
	placesField = 4
	// keyField is the field of an entry that has the key.
	keyField = 4
	// indexPart is how many bytes of an index share a checksum.
	indexPart = 128
	// The sizes of a place in the list, of the description of an entry, and of an entry up to its
	// key.
	placeSize, fieldsSize, entrySize = 4, 10, 16
)

// tableIndex is the index of a table. The file has one checksum for all of it, which is too much
// for each read. So its parts have checksums of their own here, and a check compares those that
// Badger is going to read with the file.
//
// That also holds for an encrypted index, which Badger reads from the file again whenever its cache
// lacks it: a flipped bit of encrypted bytes flips the same bit of the plain ones.
type tableIndex struct {
	*fb.TableIndex
	file *tableFile
	key  *pb.DataKey

	at, size int      // in the file
	sums     []uint32 // of the parts, as they are stored
	plain    []byte
	isCopy   bool // otherwise plain is in the map, and shows any damage as Badger sees it

	filter   []byte // the Bloom filter: its bits, and a byte with the number of probes
	filterAt int
	placesAt int
	blocks   int
	// sealedSums has the checksum of each encrypted block that has been found sound, as it is
	// stored. That spares decrypting it again.
	sealedSums []atomic.Uint32
}

// newTableIndex returns nil if the index is damaged.
func newTableIndex(file *tableFile, key *pb.DataKey) *tableIndex {
	stored := file.readIndex()
	x := &tableIndex{file: file, key: key, at: stored.at, size: len(stored.data),
		plain: decrypt(stored.data, key), isCopy: key != nil || file.file != nil}
	for part := range slices.Chunk(stored.data, indexPart) {
		x.sums = append(x.sums, crc32.Checksum(part, castagnoli))
	}
	if !stored.sound() { // it comes last, so that it vouches for the sums and the copy
		return nil
	}
	x.TableIndex = fb.GetRootAsTableIndex(x.plain, 0)
	x.blocks = x.OffsetsLength()
	root := x.Table()
	field := int(root.Pos) + int(root.Offset(placesField)) // it points to the length of the list
	x.placesAt = field + int(binary.LittleEndian.Uint32(x.plain[field:])) + placeSize
	x.filter, x.filterAt = x.BloomFilterBytes(), x.placesAt
	if len(x.filter) > 0 {
		x.filterAt = x.offsetOf(x.filter)
	}
	if key != nil {
		x.sealedSums = make([]atomic.Uint32, x.blocks)
	}
	return x
}

// offsetOf returns where a slice of plain begins.
func (x *tableIndex) offsetOf(slice []byte) int { return cap(x.plain) - cap(slice) }

// soundBytes reports whether the file still has some bytes of the index as they were.
func (x *tableIndex) soundBytes(at, length int) bool {
	for part := at / indexPart; part*indexPart < min(at+length, x.size); part++ {
		from, to := part*indexPart, min((part+1)*indexPart, x.size)
		if crc32.Checksum(x.file.read(x.at+from, x.at+to), castagnoli) != x.sums[part] {
			return false
		}
	}
	return at < x.size
}

// soundHeader checks what any use of the index depends on, which includes the IV.
func (x *tableIndex) soundHeader() bool {
	return x.soundBytes(0, x.filterAt) &&
		(x.key == nil || x.soundBytes(len(x.plain), x.size-len(x.plain)))
}

func (x *tableIndex) entry(i int) (b fb.BlockOffset) {
	x.Offsets(&b, i)
	return b
}

// firstKey returns the first key of a block, with its version. It follows the same offsets as
// KeyBytes of the block's entry, but without its calls: each step of each search comes here.
func (x *tableIndex) firstKey(i int) []byte {
	le, b := binary.LittleEndian, x.plain
	at := uint32(x.placesAt + i*placeSize)
	at += le.Uint32(b[at:])
	fields := at - le.Uint32(b[at:])
	if le.Uint16(b[fields:]) <= keyField {
		return nil
	}
	field := le.Uint16(b[fields+keyField:])
	if field == 0 {
		return nil
	}
	at += uint32(field)
	at += le.Uint32(b[at:])
	start := at + 4 // after the length
	return b[start : start+le.Uint32(b[at:])]
}

// soundEntry checks what the index says about a block.
func (x *tableIndex) soundEntry(i int) bool {
	b := x.entry(i)
	t := b.Table()
	at, key := int(t.Pos), b.KeyBytes()
	return x.soundBytes(x.placesAt+i*placeSize, placeSize) &&
		x.soundBytes(at, max(entrySize, x.offsetOf(key)+len(key)-at)) &&
		x.soundBytes(at-int(t.GetSOffsetT(t.Pos)), fieldsSize)
}

func (x *tableIndex) soundBlock(i int) bool {
	if !x.soundEntry(i) {
		return false
	}
	b := x.entry(i)
	stored := x.file.read(int(b.Offset()), int(b.Offset()+b.Len()))
	if x.key == nil {
		return readBlock(stored, 0, len(stored), nil).sound()
	}
	sum := crc32.Checksum(stored, castagnoli)
	if sum != 0 && sum == x.sealedSums[i].Load() {
		return true
	}
	if !readBlock(stored, 0, len(stored), x.key).sound() {
		return false
	}
	x.sealedSums[i].Store(sum)
	return true
}

// search returns the first block that begins above a key with its version. It takes the same steps
// as Badger. A damaged entry that leads a binary search astray is one of the two at which it ends,
// so only those need a check. But a copy is not led astray, so there each step needs one.
func (x *tableIndex) search(key []byte) (i int, sound bool) {
	sound = true
	i = sort.Search(x.blocks, func(i int) bool {
		sound = sound && (!x.isCopy || x.soundEntry(i))
		return y.CompareKeys(x.firstKey(i), key) > 0
	})
	return i, sound && (i == 0 || x.soundEntry(i-1)) && (i == x.blocks || x.soundEntry(i))
}

// probeFilter reports whether the Bloom filter shows that a key is absent. Only the probe that
// misses needs a check, but in a copy each one does.
func (x *tableIndex) probeFilter(hash uint32) (absent, sound bool) {
	last := len(x.filter) - 1
	if last < 1 {
		return false, true
	}
	if !x.soundBytes(x.filterAt+last, 1) {
		return false, false
	}
	size, step := uint32(last)*8, bits.RotateLeft32(hash, -17)
	for probe := range uint32(x.filter[last]) {
		bit := (hash + probe*step) % size
		misses := x.filter[bit/8]>>(bit%8)&1 == 0
		if (misses || x.isCopy) && !x.soundBytes(x.filterAt+int(bit/8), 1) {
			return false, false
		}
		if misses {
			return true, true
		}
	}
	return false, true
}

// checkKey checks what a lookup reads, and reports whether the Bloom filter excludes the key.
func (x *tableIndex) checkKey(key []byte, hash uint32, version uint64) (absent, sound bool) {
	if !x.soundHeader() {
		return false, false
	}
	absent, sound = x.probeFilter(hash)
	if absent || !sound {
		return absent, sound
	}
	i, sound := x.search(y.KeyWithTs(key, version))
	if !sound || (i > 0 && !x.soundBlock(i-1)) {
		return false, false
	}
	return false, i == x.blocks || !bytes.Equal(y.ParseKey(x.firstKey(i)), key) || x.soundBlock(i)
}

// checkRange takes keys with their versions. The block after the range counts too, because the
// range may end with the last key of a block.
func (x *tableIndex) checkRange(from, to []byte) bool {
	if !x.soundHeader() {
		return false
	}
	first, sound := x.search(from)
	end := first
	if sound && first < x.blocks && y.CompareKeys(x.firstKey(first), to) <= 0 {
		end, sound = x.search(to)
	}
	for i := max(first-1, 0); sound && i < min(end+1, x.blocks); i++ {
		sound = x.soundBlock(i)
	}
	return sound
}
