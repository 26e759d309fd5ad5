package request

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testkit"
)

func sampleRequest() (*Request, []Op) {
	ops := []Op{{Kind: OpAdd, Key: []byte("k"), Delta: -2, Evictable: true}}
	return &Request{Source: DrawnID, Name: record.ReceiptID{15: 9}.At(258), Hash: HashOps(ops),
		Sent: true, Tried: cluster.NewVersion(cluster.GroupID{1}, 2, 3)}, ops
}

// Stores hold receipts, and other releases read requests, so these bytes must not change.
func TestGoldenReceipts(t *testing.T) {
	q, ops := sampleRequest()
	q.Sum = -3
	for i, c := range [][2]any{
		{q.Receipt(ops, nil).Key, "7b617d000000000000010200000000000000000009"},
		{q.Receipt(ops, nil).Value, "ac2dddada46c603e0005"},
		{q.Receipt(ops, kverr.ErrOverflow).Value, "ac2dddada46c603e040000"},
		{encoded(func(e *codec.Encoder) { Put(e, q) }), "0101" +
			"00000000010200000000000000000009ac2dddada46c603e" +
			"0100000000000000000000000000000002000000000000000300000000000000"},
	} {
		if got := fmt.Sprintf("%x", c[0]); got != c[1] {
			t.Errorf("%d: %s", i, got)
		}
	}
}

// FuzzReceipt reads bytes as a receipt, and as the ID of a forwarded write.
func FuzzReceipt(f *testing.F) {
	q, ops := sampleRequest()
	f.Add(encoded(func(e *codec.Encoder) { Put(e, q) }))
	for _, refusal := range []error{nil, kverr.ErrOverflow,
		&kverr.ConflictError{Current: q.Tried}} {
		f.Add(q.Receipt(ops, refusal).Value)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		q, _ := sampleRequest()
		var err error
		fuzzFrugal(t, len(b), func() { err = q.Outcome(b, ops) })
		if err != nil && !IsRefusal(err) && !errors.Is(err, kverr.ErrUnconfirmed) {
			t.Fatalf("an error that allows a second write: %v", err)
		}
		d := codec.Decoder{B: b}
		if q = Read(&d); d.End() == nil {
			d = codec.Decoder{B: encoded(func(e *codec.Encoder) { Put(e, q) })}
			if again := Read(&d); !reflect.DeepEqual(q, again) {
				t.Fatalf("%+v became %+v", q, again)
			}
		}
	})
}

func encoded(f func(*codec.Encoder)) []byte {
	var e codec.Encoder
	f(&e)
	return e.B
}

// fuzzFrugal fails if f allocates more than a small multiple of the bytes that came.
func fuzzFrugal(t *testing.T, came int, f func()) {
	t.Helper()
	if got, limit := testkit.Allocated(f), uint64(64*came+testkit.AllocSlack); got > limit {
		t.Fatalf("%d bytes were allocated for %d that came, %d are the most", got, came, limit)
	}
}
