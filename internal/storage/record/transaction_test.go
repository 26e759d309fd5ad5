package record

import (
	"bytes"
	"errors"
	"testing"

	"github.com/hessonite/kv/cluster"
)

// Stores hold these bytes, so they must not change.
func TestTxnKeyBytes(t *testing.T) {
	for want, got := range map[string][]byte{
		"{a}\x01\x02i\x03\x04": TxnKey(258, Intent, 0x0304),
		"{b}\x3c\x80d\x00\x00": TxnKey(hiddenTagShard*cluster.SlotsPerShard, Decision, 0),
	} {
		if string(got) != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestMalformedTxnRecords(t *testing.T) {
	key := TxnKey(1, Intent, 0)
	for _, r := range []Record{
		{Slot: 2, Key: key}, {Slot: 1, Key: key[:7]}, {Slot: 1, Key: TxnKey(1, 'x', 0)},
		{Slot: 1, Key: key, ExpiresAt: 1}, {Slot: 1, Key: key, Evictable: true},
	} {
		if err := r.Verify(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%+v: %v", r, err)
		}
	}
}

// The key of an intent or a decision is no other hidden key, and no key of a user.
func FuzzTxnKey(f *testing.F) {
	f.Add(uint16(0), TxnKey(0, Intent, 0), true)
	f.Add(uint16(15488), TxnKey(15488, Decision, 65535), false)
	f.Add(uint16(1), ReceiptKey(1, ReceiptID{'i'}), false)
	f.Fuzz(func(t *testing.T, number uint16, key []byte, tombstone bool) {
		slot := cluster.Slot(number % cluster.NumSlots)
		kind, n, ok := ParseTxnKey(slot, key)
		r := Record{Slot: slot, Key: key, Tombstone: tombstone}
		if !ok {
			return
		}
		_, receipt := ReceiptTime(key)
		if receipt || IsSign(slot, key) || r.Empties() || IsTxnKey(cluster.KeySlot(key), key) ||
			bytes.Equal(key, TxnKey(slot, kind, n)) != (r.Verify() == nil) {
			t.Errorf("%q of slot %d: %v", key, slot, r.Verify())
		}
	})
}
