package record

import (
	"slices"

	"github.com/hessonite/kv/cluster"
)

// Signs are hidden records that tell what has become of a whole shard. They stand in its first
// slot. The key is that of the cutoff, and one of these bytes. The value is two IDs of groups.
const (
	noteByte = 'n'
	markByte = 'm'

	signKeySize = cutoffKeySize + 1
	groupSize   = len(cluster.GroupID{})
)

func newSign(shard cluster.Shard, kind byte, from, to cluster.GroupID) Record {
	slot, key := signKey(shard, kind)
	return Record{Slot: slot, Key: key, Value: slices.Concat(from[:], to[:])}
}

// NewNote returns the record by which one group notes that it has given a shard to another. It
// hides nothing, and does not count as a change of the shard. It replaces an earlier note.
func NewNote(shard cluster.Shard, from, to cluster.GroupID) Record {
	return newSign(shard, noteByte, from, to)
}

// NewMark returns the record by which a group drops a shard that another one has taken up. It
// empties the shard, and stays there in place of the note.
func NewMark(shard cluster.Shard, from, to cluster.GroupID) Record {
	return newSign(shard, markByte, from, to)
}

// NewClear returns the record by which an assignment empties a shard. Nothing stays: no note, no
// mark, and not the record itself.
func NewClear(shard cluster.Shard) Record {
	slot, key := MarkKey(shard)
	return Record{Slot: slot, Key: key, Tombstone: true}
}

// NoteKey returns where a shard's note is stored.
func NoteKey(shard cluster.Shard) (cluster.Slot, []byte) { return signKey(shard, noteByte) }

// MarkKey returns where a shard's mark is stored.
func MarkKey(shard cluster.Shard) (cluster.Slot, []byte) { return signKey(shard, markByte) }

func signKey(shard cluster.Shard, kind byte) (cluster.Slot, []byte) {
	slot := cluster.Slot(shard) * cluster.SlotsPerShard
	return slot, append(CutoffKey(slot), kind)
}

// IsSign reports whether a key that is stored in a slot is that of a note or a mark.
func IsSign(slot cluster.Slot, key []byte) bool {
	return len(key) == signKeySize && Hidden(slot, key)
}

// IsNote reports whether the record is a note.
func (r *Record) IsNote() bool { return len(r.Key) == signKeySize && r.signs(noteByte) }

// Empties reports whether NewMark or NewClear has made the record. It empties its shard only as a
// part of the log. In a capture, a mark is a record like any other.
func (r *Record) Empties() bool { return len(r.Key) == signKeySize && r.signs(markByte) }

func (r *Record) signs(kind byte) bool {
	return r.Key[cutoffKeySize] == kind && Hidden(r.Slot, r.Key)
}

// SignGroups decodes the value of a note or a mark. Without a value the IDs are zero.
func SignGroups(value []byte) (from, to cluster.GroupID) {
	if len(value) != 2*groupSize {
		return from, to
	}
	return cluster.GroupID(value), cluster.GroupID(value[groupSize:])
}

func (r *Record) validSign() bool {
	if r.Slot%cluster.SlotsPerShard != 0 {
		return false
	}
	if r.Tombstone {
		return r.Empties()
	}
	return len(r.Value) == 2*groupSize && (r.IsNote() || r.Empties())
}
