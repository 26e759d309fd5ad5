package vlog

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"iter"

	"github.com/dgraph-io/badger/v4/pb"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/hessonite/kv/internal/storage/badger/layout"
)

// A log begins with the number of its data key, or 0, and with 12 random bytes that its entries are
// encrypted with. An entry has two bytes of flags, the lengths of key and value and an expiry as
// varints, the key, the value, and a checksum of all that. The key ends with the inverted version.

const (
	// HeaderSize is the length of a log's header. The first entry follows it.
	HeaderSize = 8 + 12
	// VersionSize is by how many bytes a key in a log is longer than the engine's.
	VersionSize = 8
	// MaxVersion is far above any real version. A key that decrypts to noise exceeds it.
	MaxVersion = 1 << 40
	maxKey     = 1 << 16
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// EntrySize returns how many bytes an entry takes in a log, for the lengths of its key and value,
// and without a label.
func EntrySize(key, value int) int64 {
	var b [binary.MaxVarintLen64]byte
	key += VersionSize
	lengths := binary.PutUvarint(b[:], uint64(key)) + binary.PutUvarint(b[:], uint64(value))
	return int64(2 + lengths + 1 + key + value + crc32.Size)
}

// Entry is an entry of a log that matches its checksum. It shares the log's memory.
type Entry struct {
	Offset, Size int
	key, nonce   []byte
}

// Key returns the entry's key and version. dk is the database's data key, or nil.
func (e Entry) Key(dk *pb.DataKey) (key []byte, version uint64, err error) {
	key = e.key
	if dk != nil {
		iv := binary.BigEndian.AppendUint32(bytes.Clone(e.nonce), uint32(e.Offset))
		if key, err = y.XORBlockAllocate(key, dk.Data, iv); err != nil {
			return nil, 0, err
		}
	}
	return y.ParseKey(key), y.ParseTs(key), nil
}

// maxSearch bounds the search for entries behind damage, in times the length of the log. Without
// it, values that look like the headers of long entries would make the cost quadratic.
const maxSearch = 64

// Walk calls f with each entry of a log that Badger could read, until f returns an error. Unlike
// Badger, it goes on behind damage. whole reports that the entries fill the log, and complete that
// the search has reached its end.
func Walk(log []byte, f func(Entry) error) (whole, complete bool, err error) {
	whole = len(log) >= HeaderSize
	budget := maxSearch * int64(len(log))
	for at := HeaderSize; at < len(log); {
		if budget < 0 {
			return false, false, nil
		}
		e, ok := EntryAt(log, at)
		if !ok {
			whole = false
			at++
			budget -= int64(e.Size)
			for at+8 < len(log) && binary.LittleEndian.Uint64(log[at:]) == 0 {
				at += 6 // the third byte of an entry is not zero
			}
			continue
		}
		if err := f(e); err != nil {
			return false, false, err
		}
		at += e.Size
	}
	return whole, true, nil
}

// EntryAt returns the entry at an offset, and whether there is one that matches its checksum.
func EntryAt(log []byte, at int) (e Entry, ok bool) {
	if at < len(log) && log[at] != 0 { // the engine uses none of Badger's own flags
		return e, false
	}
	return entryWithFlagsAt(log, at)
}

// WriteAheadEntries yields the entries of the write-ahead log of a memtable, up to its end or the
// first damage. They differ from those of a value log only by the flags of their transactions.
func WriteAheadEntries(log []byte) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		e, ok := entryWithFlagsAt(log, HeaderSize)
		for ok && yield(e) {
			e, ok = entryWithFlagsAt(log, e.Offset+e.Size)
		}
	}
}

func entryWithFlagsAt(log []byte, at int) (e Entry, ok bool) {
	if at+2 >= len(log) {
		return e, false
	}
	var fields [3]uint64
	rest := log[at+2:]
	for i := range fields {
		var n int
		if fields[i], n = binary.Uvarint(rest); n <= 0 {
			return e, false
		}
		rest = rest[n:]
	}
	key := fields[0]
	value := fields[1]
	expiry := fields[2]
	left := uint64(len(rest))
	if key <= VersionSize || key > maxKey || !layout.MayBeLabel(expiry) || value > left ||
		key+value+crc32.Size > left {
		return e, false
	}
	end := len(log) - len(rest) + int(key+value)
	e = Entry{Offset: at, Size: end + crc32.Size - at, key: rest[:key], nonce: log[8:HeaderSize]}
	return e, crc32.Checksum(log[at:end], castagnoli) == binary.BigEndian.Uint32(log[end:])
}
