package record

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// Limits, the same for every engine and node.
const (
	MaxKey   = 32 << 10 // bytes
	MaxValue = 64 << 20 // bytes

	HeaderSize = 16 // size of an encoded record's header, without an expiry
	ExpirySize = 8
	// MaxSize is the size of the largest encoded record.
	MaxSize = HeaderSize + ExpirySize + MaxKey + MaxValue
)

const (
	slotMask      = 1<<14 - 1
	flagTombstone = 1 << 14
	flagExpires   = 1 << 15
	flagEvictable = 1 << 63
)

// ErrCorrupt is what every decoding error matches.
var ErrCorrupt = errors.New("corrupt record")

// Record is what a log entry does to one key: it sets the key, or deletes it (Tombstone).
type Record struct {
	LSN       cluster.LSN
	Slot      cluster.Slot
	Tombstone bool
	Evictable bool  // the primary may delete the entry to make room. Never set for a tombstone
	Expired   bool  // a tombstone of an entry that had expired. Only the log keeps this
	ExpiresAt int64 // Unix time in ms; 0: never. Always 0 for a tombstone
	Key       []byte
	Value     []byte // nil for a tombstone
	// Write is the ID of the write, in the first record of a log entry. Only the log keeps this.
	Write WriteID
}

// WriteID names a write in the log. The zero value is none.
type WriteID struct {
	Sender uint64 // drawn by each node when it opens
	Number uint64 // of the write's first try with an ID
}

// Size returns the length of the record's encoding.
func (r *Record) Size() int {
	n := HeaderSize + len(r.Key) + len(r.Value)
	if r.ExpiresAt != 0 {
		n += ExpirySize
	}
	return n
}

// Head returns the first word of the record's encoding.
func (r *Record) Head() Head {
	h := Head(r.Slot&slotMask) | Head(uint16(len(r.Key)))<<16 | Head(uint32(len(r.Value)))<<32
	if r.Tombstone {
		h |= flagTombstone
	}
	if r.Evictable {
		h |= flagEvictable
	}
	if r.ExpiresAt != 0 {
		h |= flagExpires
	}
	return h
}

// Append appends the encoding of the record:
//
//	uint16 slot | tombstone<<14 | expires<<15
//	uint16 length of the key, uint32 length of the value | evictable<<31, uint64 LSN
//	[int64 expiry in ms]  key  value                    (all little endian)
func Append(dst []byte, r *Record) []byte {
	n, size := len(dst), r.Size()
	dst = slices.Grow(dst, size)[:n+size]
	b := dst[n:]
	at := HeaderSize
	if r.ExpiresAt != 0 {
		binary.LittleEndian.PutUint64(b[HeaderSize:], uint64(r.ExpiresAt))
		at += ExpirySize
	}
	binary.LittleEndian.PutUint64(b, uint64(r.Head()))
	binary.LittleEndian.PutUint64(b[8:], uint64(r.LSN))
	at += copy(b[at:], r.Key)
	copy(b[at:], r.Value)
	return dst
}

// Decode decodes the record at the start of b, and returns it with its encoded length. Key and
// Value are parts of b. Decode checks the encoding, but not that the key lies in the slot. Verify
// does that.
func Decode(b []byte) (Record, int, error) {
	if len(b) < HeaderSize {
		return Record{}, 0, fmt.Errorf("%w: %d bytes left, a header has %d",
			ErrCorrupt, len(b), HeaderSize)
	}
	w := binary.LittleEndian.Uint16(b)
	klen := int(binary.LittleEndian.Uint16(b[2:]))
	vlen := HeadOf(b).valueLen()
	r := Record{
		LSN:       cluster.LSN(binary.LittleEndian.Uint64(b[8:])),
		Slot:      cluster.Slot(w & slotMask),
		Tombstone: w&flagTombstone != 0,
		Evictable: HeadOf(b).Evictable(),
	}
	n := HeaderSize
	if klen == 0 || klen > MaxKey || vlen > MaxValue {
		return Record{}, 0, fmt.Errorf("%w: key of %d bytes, value of %d", ErrCorrupt, klen, vlen)
	}
	if r.Tombstone && (vlen != 0 || w&flagExpires != 0 || r.Evictable) {
		return Record{}, 0, fmt.Errorf("%w: tombstone with a value, expiry or mark", ErrCorrupt)
	}
	if w&flagExpires != 0 {
		if len(b) < n+ExpirySize {
			return Record{}, 0, fmt.Errorf("%w: cut off in its header", ErrCorrupt)
		}
		r.ExpiresAt = int64(binary.LittleEndian.Uint64(b[n:]))
		if r.ExpiresAt <= 0 {
			return Record{}, 0, fmt.Errorf("%w: expiry %d", ErrCorrupt, r.ExpiresAt)
		}
		n += ExpirySize
	}
	if len(b) < n+klen+vlen {
		return Record{}, 0, fmt.Errorf("%w: %d bytes of %d", ErrCorrupt, len(b), n+klen+vlen)
	}
	r.Key = b[n : n+klen : n+klen]
	n += klen
	if !r.Tombstone {
		r.Value = b[n : n+vlen : n+vlen]
	}
	return r, n + vlen, nil
}

// Verify returns an error unless the record's key lies in its slot, or is a hidden key of it.
func (r *Record) Verify() error {
	if Hidden(r.Slot, r.Key) {
		return r.verifyHidden()
	}
	if s := cluster.KeySlot(r.Key); s != r.Slot {
		return fmt.Errorf("%w: key of slot %d in a record of slot %d", ErrCorrupt, s, r.Slot)
	}
	return nil
}
