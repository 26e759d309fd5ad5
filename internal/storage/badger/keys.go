package badger

import (
	"encoding/binary"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/diskerr"
)

// A key of data is the slot, big endian, followed by the key. The top bit of the slot is set.
// Without it, a key of slot 0x2162 that begins with "adger!" would look like one of Badger's own
// keys ("!badger!…"), and Badger refuses those. Keys that begin with 0xff are the engine's own,
// and those that begin with 0x01 are the key index.
const (
	slotSize = 2
	slotBit  = 0x8000
)

// Flags of an entry, in Badger's user meta byte.
const (
	flagTombstone = 1 << iota
	flagExpires
	flagLong // the value is in the value log
	flagEvictable
)

// valueThreshold is the size from which on a value, with its header, goes to the value log. In a
// table, each compaction would write the value again, which makes writes of 1 KiB half as fast. For
// shorter values the difference is small. Earlier releases used 4 KiB. So only the flag of an entry
// says where its value is.
const valueThreshold = 1 << 10

const (
	lsnSize    = 8
	expirySize = 8
)

// dataKey appends the key under which an entry is stored to dst.
func dataKey(dst []byte, slot cluster.Slot, key []byte) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(slot)|slotBit)
	return append(dst, key...)
}

// slotOf returns the slot of a key of data.
func slotOf(key []byte) cluster.Slot {
	return cluster.Slot(binary.BigEndian.Uint16(key) &^ slotBit)
}

// change is what a record does to one key, encoded as it is stored in the database.
type change struct {
	lsn       cluster.LSN
	expiresAt int64
	key       []byte // with the slot
	value     []byte // with the header
	size      int    // of the encoded record
	meta      byte
	note      bool       // does not count as a change of the shard
	empties   bool       // as a part of the log, it empties the shard
	prev      entryState // what it replaces, if that is known
}

// headerOf returns the length of the header in front of a value.
func headerOf(meta byte) int {
	if meta&flagExpires != 0 {
		return lsnSize + expirySize
	}
	return lsnSize
}

// newChange encodes a record. It copies the key and the value.
func newChange(lsn cluster.LSN, r *record.Record) change {
	c := change{lsn: lsn, expiresAt: r.ExpiresAt, size: r.Size()}
	c.note, c.empties = r.IsNote(), r.Empties()
	if r.Tombstone {
		c.meta = flagTombstone
	}
	if r.ExpiresAt != 0 {
		c.meta |= flagExpires
	}
	if r.Evictable {
		c.meta |= flagEvictable
	}
	klen := slotSize + len(r.Key)
	vlen := headerOf(c.meta) + len(r.Value)
	if vlen >= valueThreshold {
		c.meta |= flagLong
	}
	buf := make([]byte, 0, klen+vlen)
	buf = dataKey(buf, r.Slot, r.Key)
	c.key = buf[:klen:klen]
	buf = binary.LittleEndian.AppendUint64(buf, uint64(lsn))
	if r.ExpiresAt != 0 {
		buf = binary.LittleEndian.AppendUint64(buf, uint64(r.ExpiresAt))
	}
	buf = append(buf, r.Value...)
	c.value = buf[klen:]
	return c
}

// entry returns the entry that the key holds after the change. The entry shares the change's
// memory.
func (c *change) entry() storage.Entry {
	e := storage.Entry{
		Key:       c.key[slotSize:],
		LSN:       c.lsn,
		ExpiresAt: c.expiresAt,
		Tombstone: c.meta&flagTombstone != 0,
		Evictable: c.meta&flagEvictable != 0,
	}
	if !e.Tombstone {
		e.Value = c.value[headerOf(c.meta):]
	}
	return e
}

// state returns the state of the key after the change.
func (c *change) state() entryState {
	s := entryState{kind: kindEntry, lsn: c.lsn, expiresAt: c.expiresAt, size: c.size}
	s.evictable = c.meta&flagEvictable != 0
	if c.meta&flagTombstone != 0 {
		s.kind = kindTombstone
	}
	return s
}

// entryState is what the engine needs to know about the entry that a change replaces.
type entryState struct {
	kind      entryKind
	evictable bool
	lsn       cluster.LSN
	expiresAt int64
	size      int // of the encoded record
}

type entryKind uint8

const (
	kindUnknown entryKind = iota // has to be looked up
	kindNone
	kindEntry
	kindTombstone
)

// decodeHeader reads the header in front of a value.
func decodeHeader(meta byte, value []byte) (lsn cluster.LSN, expiresAt int64, body []byte, err error) {
	n := headerOf(meta)
	if len(value) < n {
		return 0, 0, nil, diskerr.Damaged("a value cannot be read: it has %d bytes, its header alone %d",
			len(value), n)
	}
	lsn = cluster.LSN(binary.LittleEndian.Uint64(value))
	if meta&flagExpires != 0 {
		expiresAt = int64(binary.LittleEndian.Uint64(value[lsnSize:]))
	}
	return lsn, expiresAt, value[n:], nil
}

// recordSize returns the size of an entry's encoded record. key is the length of the key with its
// slot, and body is the length of the value.
func recordSize(meta byte, key, body int) int {
	n := record.HeaderSize + key - slotSize + body
	if meta&flagExpires != 0 {
		n += record.ExpirySize
	}
	return n
}

// shardPrefix returns a prefix of all keys of a shard. The keys of three other shards have it, too:
// shardFirst and inShard mark the limits of the shard's own.
func shardPrefix(s cluster.Shard) []byte { return []byte{byte(slotBit>>8) | byte(s>>2)} }

func shardFirst(s cluster.Shard) []byte {
	return binary.BigEndian.AppendUint16(nil, uint16(s)*cluster.SlotsPerShard|slotBit)
}

// inShard reports whether a key of data belongs to the shard.
func inShard(key []byte, s cluster.Shard) bool {
	return len(key) > slotSize && key[0]&(slotBit>>8) != 0 && slotOf(key).Shard() == s
}
