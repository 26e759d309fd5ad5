package record

import (
	"errors"
	"fmt"
	"testing"

	"github.com/hessonite/kv/cluster"
)

// A user who writes the bytes of a hidden key writes to another shard, and sees that key there.
func TestHiddenKeysAreOutOfReach(t *testing.T) {
	for slot := range cluster.AllSlots().All() {
		receipt := Record{Slot: slot, Key: ReceiptKey(slot, ReceiptID{'}', '{'})}
		for _, r := range []Record{receipt, NewCutoff(slot, 1)} {
			users := cluster.KeySlot(r.Key)
			if users.Shard() == slot.Shard() || Hidden(users, r.Key) || !Hidden(slot, r.Key) ||
				r.Verify() != nil {
				t.Fatalf("slot %d: %q is a key of slot %d: %v", slot, r.Key, users, r.Verify())
			}
		}
	}
}

func TestMalformedHiddenRecords(t *testing.T) {
	key := ReceiptKey(1, ReceiptID{})
	for _, r := range []Record{
		{Slot: 2, Key: key}, {Slot: 1, Key: key[:3]}, {Slot: 1, Key: key[:20]},
		{Slot: 1, Key: key, ExpiresAt: 1}, {Slot: 1, Key: key, Evictable: true},
		{Slot: 1, Key: CutoffKey(1), Tombstone: true},
	} {
		if err := r.Verify(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%+v: %v", r, err)
		}
	}
}

// Stores hold these bytes, so they must not change.
func TestRecordsOfLevelThree(t *testing.T) {
	for want, r := range map[string]Record{
		"0201050008000000" + "0000000000000000" + "7b617d0102" + "0000000000000007": NewCutoff(258, 7),
		"0100010001000080" + "0000000000000000" + "6b76": {
			Slot: 1, Key: []byte("k"), Value: []byte("v"), Evictable: true},
	} {
		b := Append(nil, &r)
		got, n, err := Decode(b)
		if fmt.Sprintf("%x", b) != want || fmt.Sprint(got) != fmt.Sprint(r) || n != SizeOf(b) {
			t.Errorf("%+v is %x, and then %+v: %v", r, b, got, err)
		}
	}
}
