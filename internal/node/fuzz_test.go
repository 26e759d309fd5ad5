//go:build heavy

package node

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/wire"
	"github.com/hessonite/kv/internal/storage/logentry"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

// fuzzFrugal fails if f allocates more than a small multiple of the bytes that came, whatever
// lengths they announce, beside what is there for each message: an offer or an answer has fields
// for every shard.
func fuzzFrugal(t *testing.T, came int, f func()) {
	t.Helper()
	if got, limit := testkit.Allocated(f), uint64(64*came+testkit.AllocSlack); got > limit {
		t.Fatalf("%d bytes were allocated for %d that came, %d are the most", got, came, limit)
	}
}

// fuzzMessage holds a decoder against arbitrary bytes: it never panics, its errors are typed, it
// allocates no more than came, and what it accepts means the same when it is encoded and decoded
// again.
func fuzzMessage(f *testing.F, names []string, decode func([]byte) (any, error),
	encode func(any) []byte) {
	for _, m := range testMessages() {
		for _, n := range names {
			if m.name == n {
				f.Add(m.bytes)
				f.Add(m.bytes[:len(m.bytes)/2])
			}
		}
	}
	f.Add([]byte{})
	f.Add(bytes.Repeat([]byte{0xff}, 200))
	f.Fuzz(func(t *testing.T, b []byte) {
		var v any
		var err error
		fuzzFrugal(t, len(b), func() { v, err = decode(b) })
		if err != nil {
			if !errors.Is(err, codec.ErrMalformed) {
				t.Fatalf("an error of no type: %v", err)
			}
			return
		}
		again, err := decode(encode(v))
		if err != nil {
			t.Fatalf("its own encoding does not decode: %v", err)
		}
		if !reflect.DeepEqual(v, again) {
			t.Fatalf("%+v became %+v", v, again)
		}
	})
}

func FuzzOffer(f *testing.F) {
	fuzzMessage(f, []string{"offer", "offer of nothing"}, decodesOffer,
		func(v any) []byte { return v.(*wire.Offer).Encode() })
}

func FuzzAnswer(f *testing.F) {
	fuzzMessage(f, []string{"answer"}, decodesAnswer,
		func(v any) []byte { return v.(*wire.Answer).Encode() })
}

func FuzzRefusal(f *testing.F) {
	fuzzMessage(f, []string{"refusal"}, decodesRefusal,
		func(v any) []byte { return v.(*wire.Refusal).Encode() })
}

// A beat may say that the primary is a negative number of bytes ahead: it is encoded as none.
func FuzzBeat(f *testing.F) {
	f.Add(levelOneMessages()[0].bytes)
	decode := func(b []byte) (any, error) {
		v, err := decodesBeat(b)
		m := v.(wire.Beat)
		m.Behind = max(m.Behind, 0)
		return m, err
	}
	fuzzMessage(f, []string{"beat"}, decode,
		func(v any) []byte { m := v.(wire.Beat); return m.Encode(wire.KindBeat) })
}

func FuzzAck(f *testing.F) {
	fuzzMessage(f, []string{"ack"}, decodesAck,
		func(v any) []byte { m := v.(wire.Ack); return m.Encode(wire.KindAck) })
}

func FuzzOpenStream(f *testing.F) {
	fuzzMessage(f, []string{"openStream"}, decodesOpen,
		func(v any) []byte { m := v.(wire.OpenStream); return m.Encode() })
}

func FuzzItem(f *testing.F) {
	fuzzMessage(f, []string{"item"}, decodesItem, func(v any) []byte {
		it := v.(request.Item)
		return encoded(func(e *codec.Encoder) { request.PutItem(e, &it) })
	})
}

func FuzzOps(f *testing.F) {
	f.Add(encoded(func(e *codec.Encoder) {
		request.PutShortOps(e, []request.Op{{Key: []byte("k")}},
			true)
	}))
	fuzzMessage(f, []string{"ops"}, decodesOps, func(v any) []byte {
		return encoded(func(e *codec.Encoder) { request.PutOps(e, v.([]request.Op)) })
	})
}

// FuzzError: an error of another node never panics, always says something, and keeps what it
// matches when it is passed on.
func FuzzError(f *testing.F) {
	for _, err := range remoteSamples() {
		f.Add(encoded(func(e *codec.Encoder) { wire.PutError(e, err) }))
	}
	f.Add(bytes.Repeat([]byte{0xff}, 100))
	f.Fuzz(func(t *testing.T, b []byte) {
		d := codec.Decoder{B: b}
		var got error
		fuzzFrugal(t, len(b), func() { got = wire.ReadError(&d) })
		if got == nil {
			t.Fatal("an error became nil")
		}
		_ = got.Error()
		if d.Err != nil {
			return
		}
		again := throughWire(t, got)
		for _, s := range wire.Sentinels {
			if errors.Is(got, s) != errors.Is(again, s) {
				t.Fatalf("%v: passed on, it matches %v differently", got, s)
			}
		}
	})
}

func FuzzEntry(f *testing.F) {
	r := openRing(1<<20, 41, 42)
	for range 3 {
		if _, err := r.Append(testEpoch, []record.Record{rec("a", 10), rec("b", 0)}); err != nil {
			f.Fatal(err)
		}
	}
	good, _, _ := r.Read(41, 1<<20, nil)
	f.Add(good)
	f.Add(good[:len(good)-1])
	f.Add(bytes.Repeat([]byte{0xff}, 64))
	f.Fuzz(func(t *testing.T, b []byte) {
		last := cluster.LSN(0)
		var recs []record.Record
		for len(b) > 0 {
			var lsn cluster.LSN
			var n int
			var err error
			fuzzFrugal(t, len(b), func() { lsn, recs, n, err = logentry.Decode(b, recs[:0]) })
			if err != nil {
				if !errors.Is(err, logentry.ErrCorrupt) {
					t.Fatalf("an error of no type: %v", err)
				}
				return
			}
			if n < logentry.HeaderSize || n > len(b) || len(recs) == 0 || cap(recs) > len(b)+16 {
				t.Fatalf("after %d: %d bytes of %d, %d records with room for %d", last, n, len(b),
					len(recs), cap(recs))
			}
			last, b = lsn, b[n:]
		}
	})
}
