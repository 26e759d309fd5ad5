//go:build heavy

package node

import (
	"errors"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage"
)

var testStamp = wire.Stamp{Group: cluster.GroupID{1, 2}, Epoch: 7, From: 8, To: 9, Attempt: 10}

func testHistory(group byte, terms int) cluster.History {
	h := cluster.History{Group: cluster.GroupID{group}}
	for i := range terms {
		first := cluster.LSN(i*100 + 10)
		h.Reigns = append(h.Reigns, cluster.Reign{Epoch: cluster.Epoch(i + 1),
			ID: cluster.ReignID{group, byte(i)}, First: first, Gap: cluster.LSN(i % 3)})
	}
	return h
}

func testOffer() *wire.Offer {
	o := &wire.Offer{Stamp: testStamp,
		Member:  cluster.MemberID{Node: "n2", Store: cluster.StoreID{5}},
		HasBase: true, Base: storage.Base{History: testHistory(1, 3),
			LSN: 321}, Staging: true, History: testHistory(1, 2)}
	for i := range o.Changed {
		o.Changed[i] = cluster.LSN(i * i)
		o.Positions[i] = storage.StagePosition{Kind: storage.StageKind(i % 3), LSN: cluster.LSN(i),
			Complete: i%2 == 0}
		if i%2 == 1 {
			o.Positions[i].Token = []byte{byte(i), 1, 2}
		}
	}
	return o
}

func testAnswer() *wire.Answer {
	a := &wire.Answer{Stamp: testStamp, History: testHistory(1, 4), Keep: true, LogFrom: 30,
		End: 40, Streams: 2, Round: 3, Bytes: 1 << 40, Entries: 99}
	for i := range a.Plans {
		a.Plans[i] = wire.Plan{Kind: storage.StageKind(i % 3), Stream: i%2 == 0, Resume: i%5 == 0,
			Above: cluster.LSN(i)}
	}
	return a
}

// message is one kind of message for the tests: a value, its encoding, and its decoder.
type message struct {
	name   string
	value  any
	bytes  []byte
	decode func([]byte) (any, error)
}

// afterKind skips the first byte of a head, as the readers of links do.
func afterKind(b []byte) *codec.Decoder {
	d := &codec.Decoder{B: b}
	d.U8()
	return d
}

func decodesOffer(b []byte) (any, error)   { return wire.DecodeOffer(afterKind(b)) }
func decodesAnswer(b []byte) (any, error)  { return wire.DecodeAnswer(afterKind(b)) }
func decodesRefusal(b []byte) (any, error) { return wire.DecodeRefusal(afterKind(b)) }
func decodesBeat(b []byte) (any, error)    { return wire.DecodeBeat(afterKind(b)) }
func decodesAck(b []byte) (any, error)     { return wire.DecodeAck(afterKind(b)) }
func decodesOpen(b []byte) (any, error)    { return wire.DecodeOpenStream(b) }

func decodesStamp(b []byte) (any, error) {
	d := afterKind(b)
	return wire.ReadStamp(d), d.End()
}

func decodesItem(b []byte) (any, error) {
	d := &codec.Decoder{B: b}
	return request.ReadItem(d), d.End()
}

func decodesOps(b []byte) (any, error) {
	d := &codec.Decoder{B: b}
	ops := request.ReadOps(d)
	return ops, d.End()
}

func decodesReadOptions(b []byte) (any, error) {
	d := &codec.Decoder{B: b}
	return request.ReadReadOptions(d), d.End()
}

func encoded(f func(*codec.Encoder)) []byte {
	var e codec.Encoder
	f(&e)
	return e.B
}

func testMessages() []message {
	o, bare, a := testOffer(), &wire.Offer{Stamp: testStamp,
		Member: cluster.MemberID{Node: "n3"}}, testAnswer()
	r := &wire.Refusal{Stamp: testStamp, Code: wire.RefuseEpoch, Text: "another epoch"}
	b := wire.Beat{Stamp: testStamp, End: 50, Commit: 49, Behind: 1 << 33, Echo: 4}
	k := wire.Ack{Stamp: testStamp, LSN: 48, CaughtUp: true, Probe: 5}
	s := wire.OpenStream{Stamp: testStamp, Round: 6, Index: 1}
	it := request.Item{Key: []byte("k"), Value: []byte("v"),
		Version: cluster.NewVersion(cluster.GroupID{1}, 2, 3), ExpiresAt: 12345}
	ops := []request.Op{
		{Kind: request.OpSet, Cond: request.CondValue, KeepTTL: true, Key: []byte("a"),
			Value: []byte("1"), Old: []byte("0"), ExpiresAt: 9, TTL: 8, Version: it.Version},
		{Kind: request.OpRequire, Cond: request.CondVersion, Key: []byte("b"), Value: []byte{},
			Old: []byte{}},
	}
	ro := request.ReadOptions{Linearizable: true, AtLeast: it.Version, Hops: 1}
	return []message{
		{"offer", o, o.Encode(), decodesOffer},
		{"offer of nothing", bare, bare.Encode(), decodesOffer},
		{"answer", a, a.Encode(), decodesAnswer},
		{"refusal", r, r.Encode(), decodesRefusal},
		{"beat", b, b.Encode(wire.KindBeat), decodesBeat},
		{"ack", k, k.Encode(wire.KindAck), decodesAck},
		{"stamp", testStamp, wire.StampOnly(wire.KindBehind, testStamp), decodesStamp},
		{"openStream", s, s.Encode(), decodesOpen},
		{"item", it, encoded(func(e *codec.Encoder) { request.PutItem(e, &it) }), decodesItem},
		{"ops", ops, encoded(func(e *codec.Encoder) { request.PutOps(e, ops) }), decodesOps},
		{"readOptions", ro, encoded(func(e *codec.Encoder) { request.PutReadOptions(e, ro) }),
			decodesReadOptions},
	}
}

func TestAnAnswerCarriesTimeMarks(t *testing.T) {
	for _, cache := range []bool{false, true} {
		a := testAnswer()
		a.Cache, a.Marks = cache, storage.TimeMarks{{LSN: 3, At: 1 << 41}, {LSN: 9, At: 1 << 42}}
		b := a.Encode()
		if got, err := decodesAnswer(b); err != nil || !reflect.DeepEqual(got, a) {
			t.Errorf("got %+v, %v", got, err)
		}
		if _, err := decodesAnswer(b[:len(b)-1]); err == nil {
			t.Error("wrong: half a mark was accepted")
		}
	}
}

func TestMessagesRoundTrip(t *testing.T) {
	for _, m := range testMessages() {
		got, err := m.decode(m.bytes)
		if err != nil {
			t.Errorf("%s: %v", m.name, err)
		} else if !reflect.DeepEqual(got, m.value) {
			t.Errorf("%s:\n%+v\nwant\n%+v", m.name, got, m.value)
		}
	}
}

func TestMessagesCutShortOrTooLong(t *testing.T) {
	for _, m := range testMessages() {
		for i := range m.bytes {
			if _, err := m.decode(m.bytes[:i]); !errors.Is(err, codec.ErrMalformed) {
				t.Errorf("%s cut at %d of %d: %v", m.name, i, len(m.bytes), err)
				break
			}
		}
		if _, err := m.decode(append(m.bytes[:len(m.bytes):len(m.bytes)], 0)); !errors.Is(err,
			codec.ErrMalformed) {
			t.Errorf("%s with a byte too many: %v", m.name, err)
		}
	}
}

// A message that announces more than it holds is refused before anything of that size is allocated.
func TestMessagesAnnounceMoreThanTheyHold(t *testing.T) {
	huge := func(e *codec.Encoder) { e.Uvarint(1 << 62) }
	for name, m := range map[string]struct {
		b      []byte
		decode func([]byte) (any, error)
	}{
		"terms": {encoded(func(e *codec.Encoder) {
			e.U8(uint8(wire.KindAnswer))
			wire.PutStamp(e, testStamp)
			e.ID(cluster.GroupID{})
			huge(e)
		}), decodesAnswer},
		"operations": {encoded(huge), decodesOps},
		"key":        {encoded(huge), decodesItem},
		"name": {encoded(func(e *codec.Encoder) {
			e.U8(uint8(wire.KindOffer))
			wire.PutStamp(e, testStamp)
			huge(e)
		}), decodesOffer},
		"text": {encoded(func(e *codec.Encoder) {
			e.U8(uint8(wire.KindRefuse))
			wire.PutStamp(e, testStamp)
			e.U8(1)
			huge(e)
		}), decodesRefusal},
	} {
		if _, err := m.decode(m.b); !errors.Is(err, codec.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
		if n := testing.AllocsPerRun(10, func() { _, _ = m.decode(m.b) }); n > 20 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
}

func TestMessagesWithValuesOutOfRange(t *testing.T) {
	neg := encoded(func(e *codec.Encoder) {
		e.U8(uint8(wire.KindOffer))
		wire.PutStamp(e, testStamp)
		e.Text("n1")
		e.ID(cluster.StoreID{})
		e.Uvarint(1 << 63) // a rate that is negative as int64
		e.Bool(false)
		e.Bool(false)
	})
	if _, err := decodesOffer(neg); !errors.Is(err, codec.ErrMalformed) {
		t.Errorf("negative rate: %v", err)
	}
	a := testAnswer()
	a.Plans[255].Kind = storage.StageFull + 1
	if _, err := decodesAnswer(a.Encode()); !errors.Is(err, codec.ErrMalformed) {
		t.Errorf("unknown kind of plan: %v", err)
	}
	o := testOffer()
	o.Positions[255].Kind = storage.StageFull + 1
	if _, err := decodesOffer(o.Encode()); !errors.Is(err, codec.ErrMalformed) {
		t.Errorf("unknown kind of staging: %v", err)
	}
	for _, op := range []request.Op{{Kind: request.OpProlong + 1, Key: []byte("k")},
		{Cond: request.CondValue + 1, Key: []byte("k")}} {
		if _, err := decodesOps(encoded(func(e *codec.Encoder) {
			request.PutOps(e,
				[]request.Op{op})
		})); !errors.Is(err, codec.ErrMalformed) {
			t.Errorf("unknown operation %d/%d: %v", op.Kind, op.Cond, err)
		}
	}
	flag := (&wire.Ack{Stamp: testStamp}).Encode(wire.KindAck)
	flag[len(flag)-9] = 2
	if _, err := decodesAck(flag); !errors.Is(err, codec.ErrMalformed) {
		t.Errorf("a flag that is 2: %v", err)
	}
	if _, err := decodesOps(encoded(func(e *codec.Encoder) {
		request.PutOps(e,
			make([]request.Op, request.MaxBatchOps+1))
	})); !errors.Is(err, codec.ErrMalformed) {
		t.Errorf("too many operations: %v", err)
	}
}
