package record

import (
	"encoding/binary"
	"fmt"

	"github.com/hessonite/kv/cluster"
)

// Each slot has a range of keys that users cannot reach. These keys begin with a hash tag that
// belongs to another shard, so a user's key with the same bytes is stored in that other shard. Logs,
// syncs and backups carry hidden records like any others. There are four kinds:
//
//	tag, uint16 slot                            the slot's cutoff; its value is an int64 time
//	tag, uint16 slot, uint48 time, 10 bytes     a receipt, which is kept until that time
//	tag, uint16 slot, 1 byte                    a shard's note or mark (sign.go)
//	tag, uint16 slot, 1 byte, uint16            an intent or a decision (transaction.go)
//
// A receipt holds the outcome of a write that must happen only once. The cutoff only rises. Each
// node drops the receipts up to the cutoff by itself, without tombstones. Numbers are big endian, so
// receipts are sorted by time. Times are Unix ms.
const (
	hiddenTag      = "{a}"
	hiddenTagShard = 242   // the shard of hiddenTag
	hiddenOtherTag = "{b}" // for the slots of that shard

	cutoffKeySize  = len(hiddenTag) + 2
	receiptKeySize = cutoffKeySize + len(ReceiptID{})
)

// ReceiptID names a receipt within its slot. It begins with the time until which it is kept.
type ReceiptID [16]byte

// Time returns the time with which the ID begins.
func (id ReceiptID) Time() int64 { return int64(binary.BigEndian.Uint64(id[:]) >> 16) }

// At returns the ID with another time.
func (id ReceiptID) At(ms int64) ReceiptID {
	binary.BigEndian.PutUint16(id[:], uint16(ms>>32))
	binary.BigEndian.PutUint32(id[2:], uint32(ms))
	return id
}

// HiddenPrefix returns what the hidden keys of a slot begin with, and none of its other keys.
func HiddenPrefix(slot cluster.Slot) string {
	if slot.Shard() == hiddenTagShard {
		return hiddenOtherTag
	}
	return hiddenTag
}

// Hidden reports whether a key that is stored in a slot is hidden from users.
func Hidden(slot cluster.Slot, key []byte) bool {
	return len(key) >= len(hiddenTag) && key[0] == '{' &&
		string(key[:len(hiddenTag)]) == HiddenPrefix(slot)
}

// LooksHidden reports whether a key would be hidden in some slot.
func LooksHidden(key []byte) bool {
	return len(key) >= len(hiddenTag) && key[0] == '{' &&
		(string(key[:len(hiddenTag)]) == hiddenTag || string(key[:len(hiddenTag)]) == hiddenOtherTag)
}

// CutoffKey returns the key of a slot's cutoff.
func CutoffKey(slot cluster.Slot) []byte {
	key := append(make([]byte, 0, receiptKeySize), HiddenPrefix(slot)...)
	return binary.BigEndian.AppendUint16(key, uint16(slot))
}

// IsCutoff reports whether a key that is stored in a slot is that of its cutoff.
func IsCutoff(slot cluster.Slot, key []byte) bool {
	return len(key) == cutoffKeySize && Hidden(slot, key)
}

// NewCutoff returns the record that sets a slot's cutoff.
func NewCutoff(slot cluster.Slot, ms int64) Record {
	value := binary.BigEndian.AppendUint64(nil, uint64(ms))
	return Record{Slot: slot, Key: CutoffKey(slot), Value: value}
}

// CutoffTime decodes the value of a cutoff. Without a value it returns 0.
func CutoffTime(value []byte) int64 {
	if len(value) != 8 {
		return 0
	}
	return int64(binary.BigEndian.Uint64(value))
}

// ReceiptKey returns the key of a receipt.
func ReceiptKey(slot cluster.Slot, id ReceiptID) []byte { return append(CutoffKey(slot), id[:]...) }

// ReceiptTime returns until when the receipt with a hidden key is kept. For any other hidden key it
// returns false.
func ReceiptTime(key []byte) (int64, bool) {
	if len(key) != receiptKeySize {
		return 0, false
	}
	return ReceiptID(key[cutoffKeySize:]).Time(), true
}

func (r *Record) verifyHidden() error {
	known := len(r.Key) == receiptKeySize || len(r.Key) == cutoffKeySize && len(r.Value) == 8 ||
		r.validSign() || IsTxnKey(r.Slot, r.Key)
	if !known || r.ExpiresAt != 0 || r.Evictable ||
		binary.BigEndian.Uint16(r.Key[len(hiddenTag):]) != uint16(r.Slot) {
		return fmt.Errorf("%w: malformed hidden record in slot %d", ErrCorrupt, r.Slot)
	}
	return nil
}
