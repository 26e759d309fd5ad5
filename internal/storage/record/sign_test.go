package record

import (
	"errors"
	"testing"

	"github.com/hessonite/kv/cluster"
)

func TestSigns(t *testing.T) {
	a, b := cluster.GroupID{1}, cluster.GroupID{2}
	for s := range cluster.AllSlots().Shards() {
		for i, r := range []Record{NewNote(s, a, b), NewMark(s, a, b), NewClear(s)} {
			from, to := SignGroups(r.Value)
			if r.Verify() != nil || r.Slot.Shard() != s || r.IsNote() != (i == 0) ||
				r.Empties() != (i > 0) || (from == a && to == b) == r.Tombstone {
				t.Fatalf("sign %d of shard %d is %+v (%v)", i, s, r, r.Verify())
			}
			if r.Slot = cluster.KeySlot(r.Key); r.IsNote() || r.Empties() || IsSign(r.Slot, r.Key) {
				t.Fatalf("a user's key %q counts as a sign", r.Key)
			}
		}
	}
	for name, spoil := range map[string]func(*Record){
		"short value":  func(r *Record) { r.Value = r.Value[1:] },
		"unknown kind": func(r *Record) { r.Key[cutoffKeySize] = 'x' },
		"second slot":  func(r *Record) { r.Slot++; r.Key[cutoffKeySize-1]++ },
		"deleted":      func(r *Record) { r.Tombstone, r.Value = true, nil },
		"expires":      func(r *Record) { r.ExpiresAt = 1 },
	} {
		r := NewNote(1, a, b)
		if spoil(&r); !errors.Is(r.Verify(), ErrCorrupt) {
			t.Errorf("%s: %v", name, r.Verify())
		}
	}
}
