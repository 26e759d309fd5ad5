//go:build heavy

package write_test

import (
	"errors"
	"reflect"
	"testing"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/write"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testnode"
)

// tryAt hands a try of a Set to a primary, as if it had been forwarded.
func tryAt(t *testing.T, n *testnode.Node, tr request.Try, value string) (cluster.Version, error) {
	ops := []request.Op{{Key: []byte("k"), Value: []byte(value)}}
	return n.Writes.Write(t.Context(), ops, request.WriteOptions{Hops: 1, Try: &tr})
}

func TestLateTryIsRefused(t *testing.T) {
	testnode.WithPrimary(t, func(t *testing.T, n *testnode.Node, at cluster.Version) {
		first := request.Try{ID: record.WriteID{Sender: 7, Number: 1}, Number: 1, After: at}
		second := first
		second.Lose()
		second.Number = 2
		v, err := tryAt(t, n, second, "v")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := tryAt(t, n, first, "v"); !errors.Is(err, replog.ErrMisplaced) ||
			n.Log.Last() != v.LSN() {
			t.Errorf("the first try comes after the second: %v", err)
		}
		first.ID.Sender++
		if _, err := tryAt(t, n, first, "v"); err != nil {
			t.Errorf("the try of another sender: %v", err)
		}
	})
}

func TestTryIsConfinedToItsPosition(t *testing.T) {
	testnode.WithPrimary(t, func(t *testing.T, n *testnode.Node, at cluster.Version) {
		for name, after := range map[string]cluster.Version{
			"none":          {},
			"another epoch": cluster.NewVersion(at.Group(), at.Epoch()-1, at.LSN()),
			"another group": cluster.NewVersion(cluster.GroupID{1}, at.Epoch(), at.LSN()),
			"ahead":         cluster.NewVersion(at.Group(), at.Epoch(), at.LSN()+1),
		} {
			v, err := tryAt(t, n, request.Try{ID: record.WriteID{Sender: 7, Number: 1}, Number: 1,
				After: after}, "v")
			if !errors.Is(err, replog.ErrMisplaced) || v != at {
				t.Errorf("%s: %v, %v; want a refusal with %v", name, v, err, at)
			}
		}
	})
}

// While another group had the slot, the write may have been repeated there.
func TestTryFromBeforeItsSlotCameBack(t *testing.T) {
	testnode.WithPrimary(t, func(t *testing.T, n *testnode.Node, at cluster.Version) {
		slot := cluster.KeySlot([]byte("k"))
		_, err := tryAt(t, n, request.Try{ID: record.WriteID{Sender: 7, Number: 2}, Number: 2,
			After: at}, "v")
		err = errors.Join(err, n.Operator.ReleaseSlots(t.Context(), cluster.Slots(slot, slot)))
		if more := n.Assign(t.Context(), cluster.Slots(slot, slot)); more != nil || err != nil {
			t.Fatal(err, more)
		}
		_, err = tryAt(t, n, request.Try{ID: record.WriteID{Sender: 7, Number: 1}, Number: 1,
			After: at}, "v")
		if !errors.Is(err, replog.ErrMisplaced) {
			t.Errorf("got %v, want a refusal", err)
		}
	})
}

func TestPrimaryThatCannotTellDoesNotWrite(t *testing.T) {
	testnode.WithPrimary(t, func(t *testing.T, n *testnode.Node, at cluster.Version) {
		at, _ = tryAt(t, n, request.Try{ID: record.WriteID{Sender: 7, Number: 1}, Number: 1,
			After: at}, "v")
		n.Log.Restart(at.LSN()) // as after a restart or a full sync
		for name, lost := range map[string]cluster.Version{
			"before the log":   cluster.NewVersion(at.Group(), at.Epoch(), at.LSN()-1),
			"in another group": cluster.NewVersion(cluster.GroupID{1}, at.Epoch(), at.LSN()),
		} {
			_, err := tryAt(t, n, request.Try{ID: record.WriteID{Sender: 7, Number: 1}, Number: 2,
				After: at,
				Lost:  []cluster.Version{at, lost}, LastLost: 1}, "v")
			if !errors.Is(err, kverr.ErrUnconfirmed) || n.Log.Last() != at.LSN() {
				t.Errorf("a try that was lost %s: %v", name, err)
			}
		}
	})
}

func TestKeyWithoutATombstoneMayHaveChanged(t *testing.T) {
	testnode.WithPrimary(t, func(t *testing.T, n *testnode.Node, at cluster.Version) {
		tr := request.Try{ID: record.WriteID{Sender: 7, Number: 1}, Number: 1, After: at}
		_, err := tryAt(t, n, tr, "v")
		v, more := n.Writes.Write(t.Context(),
			[]request.Op{{Kind: request.OpDelete, Key: []byte("k")}},
			request.WriteOptions{})
		if err := errors.Join(err, more, n.Config.Engine.Purge(v.LSN(), 0)); err != nil {
			t.Fatal(err)
		}
		n.Log.Restart(v.LSN())
		tr.Lose()
		tr.Number++
		if _, err := tryAt(t, n, tr, "v"); !errors.Is(err, write.ErrCannotTell) {
			t.Errorf("got %v, want no second write", err)
		}
	})
}

func FuzzTry(f *testing.F) {
	v := cluster.NewVersion(cluster.GroupID{1}, 2, 3)
	first := request.Try{ID: record.WriteID{Sender: 7, Number: 1}, Number: 1, After: v}
	f.Add(testnode.Encoded(func(e *codec.Encoder) { request.PutTry(e, &first) }))
	first.Own, first.Lost = v, []cluster.Version{v, v}
	f.Add(testnode.Encoded(func(e *codec.Encoder) { request.PutTry(e, &first) }))
	f.Fuzz(func(t *testing.T, b []byte) {
		d, o := codec.Decoder{B: b}, request.WriteOptions{Hops: 1}
		if request.ReadTry(&d, new(request.Try), &o); d.End() != nil || o.Try == nil {
			return
		}
		first, again := o.Try, codec.Decoder{B: testnode.Encoded(func(e *codec.Encoder) {
			request.PutTry(e, o.Try)
		})}
		if request.ReadTry(&again, new(request.Try), &o); again.End() != nil ||
			!reflect.DeepEqual(o.Try, first) {
			t.Fatalf("%+v comes back as %+v", first, o.Try)
		}
	})
}
