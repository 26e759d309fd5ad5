package layout

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/hessonite/kv/internal/storage/record"
)

// An entry comes back as it was, and not at all if a bit of its key, flags or value has flipped.
func FuzzChecksum(f *testing.F) {
	f.Add([]byte("key"), []byte("value"), int64(0))
	for size := ValueThreshold - 22; size < ValueThreshold-14; size++ {
		f.Add([]byte("k"), make([]byte, size), int64(7))
	}
	f.Fuzz(func(t *testing.T, key, body []byte, expires int64) {
		ch := NewChange(5, &record.Record{Slot: 3, Key: key, Value: body, ExpiresAt: expires})
		meta, value := ch.Encode(true)
		d, err := Decode(ch.Key, meta, value)
		if err != nil || d.LSN != 5 || d.ExpiresAt != expires || !bytes.Equal(d.Body, body) ||
			(meta&FlagLong != 0) != (len(value) >= ValueThreshold) {
			t.Fatalf("got %+v with the flags %#x: %v", d, meta, err)
		}
		flags, covered := []byte{meta}, value
		if meta&FlagLong != 0 {
			covered = value[:summedBytes]
		}
		for _, part := range [][]byte{ch.Key[:min(len(ch.Key), 100)], flags, covered} {
			for bit := range 8 * len(part) {
				part[bit/8] ^= 1 << (bit % 8)
				if d, err := Decode(ch.Key, flags[0], value); err == nil {
					t.Fatalf("with bit %d of %q flipped, got %+v", bit, part, d)
				}
				part[bit/8] ^= 1 << (bit % 8)
			}
		}
	})
}

// Stored entries have these checksums, so they must never change.
func TestGoldenChecksums(t *testing.T) {
	for size, want := range map[int]string{0: "3092030130", 1011: "6252d52330", 1012: "6c9653c834"} {
		ch := NewChange(5, &record.Record{Slot: 3, Key: []byte("k"), Value: make([]byte, size)})
		meta, value := ch.Encode(true)
		if got := hex.EncodeToString(append(value[len(value)-SumSize:], meta)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// A label gives the LSN, and no flipped bit makes it another LSN or a time that comes.
func TestLabel(t *testing.T) {
	ch := NewChange(77, &record.Record{Key: []byte("k"), Value: make([]byte, ValueThreshold)})
	meta, value := ch.Encode(true)
	l := Label(ch.Key, meta, value)
	if lsn, ok := ParseLabel(ch.Key, meta, l); lsn != 77 || !ok || !MayBeLabel(l) {
		t.Fatalf("got the LSN %d, %t; want 77", lsn, ok)
	}
	for bit := range 64 {
		if _, ok := ParseLabel(ch.Key, meta, l^1<<bit); ok || l^1<<bit < 1<<62 {
			t.Errorf("a flip of bit %d gives a wrong label that counts", bit)
		}
	}
	if got := Label(ch.Key, ch.Meta, ch.Value); got != 0 {
		t.Errorf("an entry without a checksum: got the label %x, want none", got)
	}
}
