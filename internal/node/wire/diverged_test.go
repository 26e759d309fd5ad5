package wire

import (
	"errors"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/record"
)

var someDivergence = &storage.Divergence{At: 7, Keys: map[cluster.Shard][]storage.Key{
	0:   nil,
	1:   {{Slot: 64, Key: []byte("a")}, {Slot: 127, Key: []byte("bc")}},
	255: {{Slot: 16383, Key: []byte("d")}},
}}

const encodedDivergence = "\x07\x00\x00\x00\x00\x00\x00\x00" +
	"\x00\x00" + "\x01\x07\x00\x01a\x3f\x02bc" + "\xff\x03\x3f\x01d"

func TestDivergenceKeepsItsEncoding(t *testing.T) {
	if got := EncodeDivergence(someDivergence); string(got) != encodedDivergence {
		t.Errorf("encoded as %q, want %q", got, encodedDivergence)
	}
	got, err := DecodeDivergence([]byte(encodedDivergence))
	if err != nil || !reflect.DeepEqual(got, someDivergence) {
		t.Errorf("decoded as %+v, %v", got, err)
	}
}

func TestMalformedDivergenceIsRefused(t *testing.T) {
	at := encodedDivergence[:8]
	for name, body := range map[string]string{
		"no common history":       "\x00\x00\x00\x00\x00\x00\x00\x00",
		"a shard twice":           at + "\x01\x00\x01\x00",
		"a slot of another shard": at + "\x01\x03\x40\x01a",
		"an empty key":            at + "\x01\x02\x00\x00",
		"cut within a shard":      encodedDivergence[:15],
	} {
		if _, err := DecodeDivergence([]byte(body)); !errors.Is(err, codec.ErrMalformed) {
			t.Errorf("%s: %v, want ErrMalformed", name, err)
		}
	}
}

func FuzzDecodeDivergence(f *testing.F) {
	f.Add([]byte(encodedDivergence))
	f.Fuzz(func(t *testing.T, body []byte) {
		d, err := DecodeDivergence(body)
		if err != nil || d == nil {
			return
		}
		for shard, keys := range d.Keys {
			for _, k := range keys {
				if k.Slot.Shard() != shard || len(k.Key) == 0 || len(k.Key) > record.MaxKey {
					t.Fatalf("shard %d lists %q in slot %d", shard, k.Key, k.Slot)
				}
			}
		}
		again, err := DecodeDivergence(EncodeDivergence(d))
		if err != nil || !reflect.DeepEqual(again, d) {
			t.Fatalf("%+v comes back as %+v, %v", d, again, err)
		}
	})
}
