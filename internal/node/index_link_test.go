package node

import (
	"errors"
	"reflect"
	"testing"

	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/storage"
)

// HeardOfIndex reports whether a replica's primary asks it to keep its key index.
func HeardOfIndex(n *Node) bool { return n.link.attempt().index.asked.Load() }

func decodesIndexReport(b []byte) (any, error) { return decodeIndexReport(afterKind(b)) }

func TestIndexMessages(t *testing.T) {
	r := indexReport{stamp: testStamp, State: storage.IndexBuilding, Done: 1 << 33}
	b := beat{stamp: testStamp, End: 50, View: 77, KeepIndex: true}
	for _, m := range []message{
		{"report", r, r.encode(), decodesIndexReport},
		{"beat", b, b.encode(msgBeat), decodesBeat},
	} {
		if got, err := m.decode(m.bytes); err != nil || !reflect.DeepEqual(got, m.value) {
			t.Errorf("%s: %+v, %v", m.name, got, err)
		}
		if _, err := m.decode(append(m.bytes, 1)); !errors.Is(err, codec.ErrMalformed) {
			t.Errorf("%s with a byte too many: %v", m.name, err)
		}
	}
	r.State = storage.IndexReady + 1
	if _, err := decodesIndexReport(r.encode()); !errors.Is(err, codec.ErrMalformed) {
		t.Errorf("an unknown state: %v", err)
	}
}

func FuzzIndexReport(f *testing.F) {
	f.Add((&indexReport{stamp: testStamp, State: storage.IndexBuilding, Done: 300}).encode())
	fuzzMessage(f, nil, decodesIndexReport,
		func(v any) []byte { m := v.(indexReport); return m.encode() })
}
