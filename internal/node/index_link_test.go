//go:build heavy

package node

import (
	"errors"
	"reflect"
	"testing"

	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
)

// HeardOfIndex reports whether a replica's primary asks it to keep its key index.
func HeardOfIndex(n *Node) bool { return n.link.Link().KeepIndex.Load() }

func decodesIndexReport(b []byte) (any, error) { return wire.DecodeIndexReport(afterKind(b)) }

func TestIndexMessages(t *testing.T) {
	r := wire.IndexReport{Stamp: testStamp, State: storage.IndexBuilding, Done: 1 << 33}
	b := wire.Beat{Stamp: testStamp, End: 50, View: 77, KeepIndex: true}
	for _, m := range []message{
		{"report", r, r.Encode(), decodesIndexReport},
		{"beat", b, b.Encode(wire.KindBeat), decodesBeat},
	} {
		if got, err := m.decode(m.bytes); err != nil || !reflect.DeepEqual(got, m.value) {
			t.Errorf("%s: %+v, %v", m.name, got, err)
		}
		if _, err := m.decode(append(m.bytes, 1)); !errors.Is(err, codec.ErrMalformed) {
			t.Errorf("%s with a byte too many: %v", m.name, err)
		}
	}
	r.State = storage.IndexReady + 1
	if _, err := decodesIndexReport(r.Encode()); !errors.Is(err, codec.ErrMalformed) {
		t.Errorf("an unknown state: %v", err)
	}
}

func FuzzIndexReport(f *testing.F) {
	f.Add((&wire.IndexReport{Stamp: testStamp, State: storage.IndexBuilding, Done: 300}).Encode())
	fuzzMessage(f, nil, decodesIndexReport,
		func(v any) []byte { m := v.(wire.IndexReport); return m.Encode() })
}
