package guard

import (
	"bytes"
	"hash/crc32"
	"math"
	"math/bits"
	"runtime/debug"
	"slices"
	"sort"
	"sync"

	"github.com/dgraph-io/badger/v4/fb"
	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/hessonite/kv/internal/storage/badger/mapped"
)

const (
	newest = math.MaxUint64
	// filterPart is how many bytes of a Bloom filter share a checksum.
	filterPart = 128
)

// readTable is one table of Reads. It is mapped when the first read needs it.
type readTable struct {
	id          uint64
	path        string
	key         *pb.DataKey
	first, last []byte

	mu     sync.RWMutex // is held for reading while the map is in use
	closed bool
	index  *tableIndex
}

// check reports whether the table passes a check. One that cannot be mapped, as when the process has
// no file descriptor left, passes. The scrub reports a file that is missing.
func (t *readTable) check(sound func(*tableIndex) bool) (ok bool) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	// A damaged offset fails the check. An unreadable page is no damage: Badger's own read meets it
	// next, and reports a fault of the disk.
	defer func() {
		if _, unreadable := recover().(interface{ Addr() uintptr }); unreadable {
			ok = true
		}
	}()
	t.mu.RLock()
	if t.index == nil && !t.closed {
		t.mu.RUnlock()
		if !t.open() {
			return false
		}
		t.mu.RLock()
	}
	defer t.mu.RUnlock()
	return t.index == nil || sound(t.index)
}

// open maps the table. It returns false if the index is damaged.
func (t *readTable) open() bool {
	file, err := mapped.Open(t.path)
	if err != nil {
		return true
	}
	defer func() { _ = file.Close() }() // unless the table takes it
	index := newTableIndex(file, t.key)
	if index == nil {
		return false
	}
	file.ReadAtRandom()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.index == nil && !t.closed {
		t.index, file = index, nil
	}
	return true
}

func (t *readTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.index != nil {
		_ = t.index.file.Close() // a map that is only read loses nothing
	}
	t.index, t.closed = nil, true
}

// tableIndex is the index of a mapped table. The file has one checksum for all of it, which is too
// much for each read. So the parts have checksums of their own here, which take about a thousandth
// of the table's size.
type tableIndex struct {
	file mapped.File
	key  *pb.DataKey
	*fb.TableIndex
	blockSums  []uint32 // of what the index says about each block
	filter     []byte   // the Bloom filter: its bits, and a byte with the number of probes
	probes     byte
	filterSums []uint32
}

// newTableIndex returns nil if the index is damaged.
func newTableIndex(file mapped.File, key *pb.DataKey) *tableIndex {
	stored := readIndex(file)
	if !stored.sound() {
		return nil
	}
	index := fb.GetRootAsTableIndex(decrypt(stored.data, key), 0)
	x := &tableIndex{file: file, key: key, TableIndex: index, filter: index.BloomFilterBytes()}
	x.blockSums = make([]uint32, index.OffsetsLength())
	for i := range x.blockSums {
		x.blockSums[i] = x.block(i).sum()
	}
	for part := range slices.Chunk(x.filter, filterPart) {
		x.filterSums = append(x.filterSums, crc32.Checksum(part, castagnoli))
		x.probes = part[len(part)-1]
	}
	return x
}

// blockEntry is what the index says about a block.
type blockEntry struct {
	first    []byte // its first key, with the version
	at, size uint32
}

func (b blockEntry) sum() uint32 { return crc32.Update(b.at, castagnoli, b.first) ^ b.size }

func (x *tableIndex) block(i int) blockEntry {
	var b fb.BlockOffset
	x.Offsets(&b, i)
	return blockEntry{b.KeyBytes(), b.Offset(), b.Len()}
}

// search returns the first block that begins above a key with its version. It takes the same steps
// as Badger. A damaged entry that leads a binary search astray is one of the two at which it ends,
// so only those need a check.
func (x *tableIndex) search(key []byte) (i int, sound bool) {
	n := len(x.blockSums)
	i = sort.Search(n, func(i int) bool { return y.CompareKeys(x.block(i).first, key) > 0 })
	return i, (i == 0 || x.soundEntry(i-1)) && (i == n || x.soundEntry(i))
}

func (x *tableIndex) soundEntry(i int) bool { return x.block(i).sum() == x.blockSums[i] }

func (x *tableIndex) soundBlock(i int) bool {
	b := x.block(i)
	return b.sum() == x.blockSums[i] && readBlock(x.file, int(b.at), int(b.at+b.size), x.key).sound()
}

func (x *tableIndex) checkKey(key []byte, hash uint32, version uint64) bool {
	filter := x.BloomFilterBytes() // as Badger is going to find it
	if n := len(filter); n != len(x.filter) ||
		n > 0 && (&filter[0] != &x.filter[0] || filter[n-1] != x.probes) {
		return false
	}
	if at, absent := firstMiss(filter, hash); absent {
		part := filter[at-at%filterPart:]
		return crc32.Checksum(part[:min(len(part), filterPart)], castagnoli) ==
			x.filterSums[at/filterPart]
	}
	i, sound := x.search(y.KeyWithTs(key, version))
	if !sound || i > 0 && !x.soundBlock(i-1) {
		return false
	}
	return i == len(x.blockSums) || !bytes.Equal(y.ParseKey(x.block(i).first), key) ||
		x.soundBlock(i)
}

// checkRange takes keys with their versions. The block after the range counts too, because the
// range may end with the last key of a block.
func (x *tableIndex) checkRange(from, to []byte) bool {
	first, sound := x.search(from)
	end := first
	if sound && first < len(x.blockSums) && y.CompareKeys(x.block(first).first, to) <= 0 {
		end, sound = x.search(to)
	}
	for i := max(first-1, 0); sound && i < min(end+1, len(x.blockSums)); i++ {
		sound = x.soundBlock(i)
	}
	return sound
}

// firstMiss returns the byte of a Bloom filter which shows that a key is absent, if one does.
func firstMiss(filter []byte, hash uint32) (at int, absent bool) {
	if len(filter) < 2 {
		return 0, false
	}
	size, step := uint32(len(filter)-1)*8, bits.RotateLeft32(hash, -17)
	for probe := range uint32(filter[len(filter)-1]) {
		if bit := (hash + probe*step) % size; filter[bit/8]>>(bit%8)&1 == 0 {
			return int(bit / 8), true
		}
	}
	return 0, false
}
