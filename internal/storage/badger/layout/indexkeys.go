package layout

import (
	"bytes"

	"github.com/hessonite/kv/internal/storage"
)

// PrefixEnd returns the first key after all keys with the prefix. There is one, because a key of
// data begins with a slot, and no slot is encoded as 0xffff.
func PrefixEnd(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	end[len(end)-1]++
	return end
}

// The key index has a key without a value for each entry that users see: IndexPrefix, followed by
// the key without its slot. It changes in the transaction in which an entry is born or dies. It may
// also have the keys of leftovers, until these are removed. IsHidden and SlotOf do not apply to its
// keys.
//
// The keys of a partition lie together in their slot, in order. So a large partition has one entry
// for all of them: its cover. A live key has an entry of its own, or a cover, or both. A cover may
// outlast its last key, but no other entry outlasts its own. Small partitions, such as that of each
// job, have no cover: a scan would pay a seek for each, and their deaths a search for other keys.
//
// The index lies below the data. Above it, between the data and the engine's own keys, compactions
// after mere overwrites would write it again.
const IndexPrefix = 0x01

// Each run says in the meta byte of its ring entry how far the index can be trusted. Without a
// flag, it cannot: earlier releases set none, and let the index go stale. Nor do the runs of a
// salvage and of an install that Open finishes, because they come before loadIndex.
const (
	RunIndexed  = 0x40 // the index is complete
	RunIndexing = 0x80 // it is complete below the key in CursorKey

	// Up to v0.6 these flags say the same, of an index without covers. That is a sound one today,
	// too. Those releases know only their own flags, so they correct an index with covers before
	// they use it. A cover is the entry of a missing key to them.
	RunIndexedKeys  = 0x10
	RunIndexingKeys = 0x20
)

const (
	// CoverKeys is with how many keys a partition deserves a cover. With fewer, the seek into its
	// slot would slow scans down.
	CoverKeys = 32
	// maxPartition is the length of the longest partition.
	maxPartition = 256
)

// PartitionOf returns a user's key up to the end of its {tag}. It returns nil if the key has no
// tag, or nothing follows it, or that would be too long to remember.
func PartitionOf(key []byte) []byte {
	if part := storage.ThroughTag(key); len(part) < len(key) && len(part) <= maxPartition {
		return part
	}
	return nil
}

// CoverKey returns the key of a partition's cover. It is the entry of the least key that the
// partition can have, so it comes before all that it stands for.
func CoverKey(part []byte) []byte { return append(IndexKey(part), 0) }

// IsCover reports whether the entry of a user's key is a cover.
func IsCover(key []byte) bool {
	last := len(key) - 1
	return last > 0 && key[last] == 0 && len(PartitionOf(key)) == last
}

// CursorKey holds how many keys the build has passed, in 8 bytes, and the key at which it goes on.
var CursorKey = []byte("\xffcursor")

// IndexKey returns the key of the index for a user's key.
func IndexKey(key []byte) []byte {
	return append(append(make([]byte, 0, 1+len(key)), IndexPrefix), key...)
}

// DataStart is above the index, and below all other keys of the engine.
var DataStart = []byte{SlotBit >> 8}

// IndexEnd is above all keys of the index.
var IndexEnd = []byte{IndexPrefix + 1}
