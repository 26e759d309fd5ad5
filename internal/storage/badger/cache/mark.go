package cache

import (
	"encoding/binary"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// Detail says how much is known of a key. Each value tells more than the one before.
type Detail uint8

// The details.
const (
	Nothing Detail = iota
	Name           // the key has a live entry
	Header         // and all of that entry but its value is known
	Value          // all of it is known
	Absent         // the key has neither an entry nor a tombstone
)

func (d Detail) lives() bool { return d != Nothing && d != Absent }

const (
	// maxKey and maxValue are the longest that a mark holds.
	maxKey   = 1 << 10
	maxValue = 4 << 10
)

// mark is what the tree knows of one key: a byte of flags, the key's length, the key, and then, as
// far as they are known, the LSN, the expiry and the value.
//
// A mark is "whole" if no live key lies between it and the next mark. A mark with the detail Nothing
// is the edge of a range. If it is whole, its own key does not live either.
type mark []byte

const (
	detailBits    = 0x07
	flagWhole     = 0x08
	flagExpires   = 0x10
	flagEvictable = 0x20

	keyAt = 3
)

// appendMark appends the mark of a key. Below the detail Header, e may be nil.
func appendMark(b, key []byte, e *storage.Entry, d Detail, whole bool) mark {
	if d == Value && len(e.Value) > maxValue {
		d = Header
	}
	at := len(b)
	b = append(binary.LittleEndian.AppendUint16(append(b, byte(d)), uint16(len(key))), key...)
	mark(b[at:]).setWhole(whole)
	if d != Header && d != Value {
		return b
	}
	b = binary.LittleEndian.AppendUint64(b, uint64(e.LSN))
	if e.Evictable {
		b[at] |= flagEvictable
	}
	if e.ExpiresAt != 0 {
		b[at] |= flagExpires
		b = binary.LittleEndian.AppendUint64(b, uint64(e.ExpiresAt))
	}
	if d == Value {
		b = append(b, e.Value...)
	}
	return b
}

func (m mark) detail() Detail { return Detail(m[0] & detailBits) }
func (m mark) whole() bool    { return m[0]&flagWhole != 0 }

func (m mark) setWhole(whole bool) {
	m[0] &^= flagWhole
	if whole {
		m[0] |= flagWhole
	}
}

func (m mark) key() []byte { return m[keyAt:][:binary.LittleEndian.Uint16(m[1:])] }

// header returns the LSN, and all that follows it. The detail must be Header or Value.
func (m mark) header() []byte { return m[keyAt+len(m.key()):] }

func (m mark) lsn() cluster.LSN { return cluster.LSN(binary.LittleEndian.Uint64(m.header())) }

func (m mark) expiresAt() int64 {
	if m[0]&flagExpires == 0 {
		return 0
	}
	return int64(binary.LittleEndian.Uint64(m.header()[8:]))
}

func (m mark) value() []byte {
	if m[0]&flagExpires == 0 {
		return m.header()[8:]
	}
	return m.header()[16:]
}

// entry returns what is known of the entry, up to a detail. It shares the mark's memory.
func (m mark) entry(want Detail) storage.Entry {
	e := storage.Entry{Key: m.key()}
	if d := m.detail(); want < Header || d != Header && d != Value {
		return e
	}
	e.LSN, e.ExpiresAt, e.Evictable = m.lsn(), m.expiresAt(), m[0]&flagEvictable != 0
	if want == Value {
		e.Value = m.value()
	}
	return e
}
