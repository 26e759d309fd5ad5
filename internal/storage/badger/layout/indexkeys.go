package layout

import (
	"bytes"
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
// The index lies below the data. Above it, between the data and the engine's own keys, compactions
// after mere overwrites would write it again.
const IndexPrefix = 0x01

// Each run says in the meta byte of its ring entry how far the index can be trusted. Without a
// flag, it cannot: earlier releases set none, and let the index go stale. Nor do the runs of a
// salvage and of an install that Open finishes, because they come before loadIndex.
const (
	RunIndexed  = 0x10 // the index is complete
	RunIndexing = 0x20 // it is complete below the key in CursorKey
)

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
