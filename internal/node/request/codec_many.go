package request

import (
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

// itemWire is the size of an encoded item with an empty key and value. Their lengths take at most
// itemLengths more bytes.
const (
	itemWire    = 1 + 1 + 32 + 8
	itemLengths = 2 + 3
)

// MaxManyKeys is how many keys one request may read.
const MaxManyKeys = 8192

// PutKeys encodes keys.
func PutKeys(e *codec.Encoder, keys []storage.Key) {
	e.Uvarint(uint64(len(keys)))
	for _, k := range keys {
		e.Bytes(k.Key)
	}
}

// ReadKeys decodes one key or more. They are parts of the message.
func ReadKeys(d *codec.Decoder) []storage.Key {
	n := d.Uvarint()
	if n == 0 || n > uint64(min(MaxManyKeys, len(d.B)/2)) {
		d.Fail("number of keys out of range")
		return nil
	}
	keys := make([]storage.Key, n)
	for i := range keys {
		key := d.Bytes()
		if len(key) == 0 || len(key) > record.MaxKey {
			d.Fail("length of a key out of range")
			return nil
		}
		keys[i] = storage.Key{Slot: cluster.KeySlot(key), Key: key}
	}
	return keys
}

// PutItems encodes items.
func PutItems(e *codec.Encoder, items []Item) {
	e.Uvarint(uint64(len(items)))
	size := 0
	for i := range items {
		size += itemWire + itemLengths + len(items[i].Key) + len(items[i].Value)
	}
	e.B = slices.Grow(e.B, size)
	for i := range items {
		PutItem(e, &items[i])
	}
}

// ReadItems decodes up to most items. Their keys and values are parts of the message.
func ReadItems(d *codec.Decoder, most int) []Item {
	n := d.Uvarint()
	if n > uint64(min(most, len(d.B)/itemWire)) {
		d.Fail("more items than fit")
		return nil
	}
	items := make([]Item, n)
	for i := range items {
		items[i] = ReadItem(d)
	}
	return items
}
