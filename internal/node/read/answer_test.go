//go:build heavy

package read_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/testing/testnode"
	"github.com/hessonite/kv/transport"
)

// unreadable is an engine whose queries fail.
type unreadable struct{ storage.Engine }

func (unreadable) Count(cluster.Slot) int { return 1 }

func (unreadable) GetMany([]storage.Key, int) ([]storage.Entry, error) {
	return nil, storage.ErrDisk
}

func (unreadable) Select(cluster.Slot, storage.Query) ([]storage.Entry, bool, error) {
	return nil, false, storage.ErrDisk
}

func (unreadable) Lookup([]storage.Key, bool, int) ([]storage.Entry, int, error) {
	return nil, 0, storage.ErrDisk
}

func (unreadable) Tally(storage.TallyQuery) (storage.Tally, error) {
	return storage.Tally{}, storage.ErrDisk
}

func TestQueriesReportFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx, k := cluster.NewMemory(), t.Context(), []byte("k")
		defer c.Close()
		n := testnode.Alone(t, unreadable{memory.New(memory.Options{})}, c, clock.New())
		defer n.Close()
		if err := n.Assign(ctx, cluster.AllSlots()); err != nil {
			t.Fatal(err)
		}
		fails := func(_ any, err error) {
			t.Helper()
			if !errors.Is(err, kverr.ErrStorage) || !errors.Is(err, storage.ErrDisk) {
				t.Errorf("%v, want the fault", err)
			}
		}
		fails(n.Reads.GetMany(ctx, [][]byte{k}, request.ReadOptions{}))
		fails(n.Reads.Count(ctx, k, request.ScanOptions{}))
		if _, err := n.Writes.Write(ctx, []request.Op{{Kind: request.OpSet, Key: k}},
			request.WriteOptions{}); err != nil {
			t.Fatal(err) // the index needs a key to look up
		}
		fails(n.Reads.DeletePrefix(ctx, k, request.ScanOptions{}))
		fails(n.Reads.DeletePrefix(ctx, k, request.ScanOptions{Slot: -1, Sorted: true, Limit: 1}))
	})
}

func frame(head, body []byte) transport.Frame { return transport.Frame{Head: head, Body: body} }

func TestRequestsOutOfRange(t *testing.T) {
	n := testnode.Bare(nil)
	head := func(k forward.Kind) []byte {
		return testnode.Encoded(func(e *codec.Encoder) {
			e.U8(uint8(k))
			e.U64(0)
			e.U64(0)
			e.U64(7)
		})
	}
	scan := func(slot, last, limit uint16) []byte {
		return testnode.Encoded(func(e *codec.Encoder) {
			request.PutReadOptions(e, request.ReadOptions{})
			e.Bytes(nil)
			e.U16(slot)
			e.U16(last)
			e.Bytes(nil)
			e.U16(limit)
		})
	}
	for name, f := range map[string]transport.Frame{
		"kind":          frame(head(99), nil),
		"empty head":    frame(nil, nil),
		"empty body":    frame(head(forward.Get), nil),
		"slot":          frame(head(forward.Scan), scan(cluster.NumSlots, cluster.NumSlots-1, 1)),
		"last slot":     frame(head(forward.Scan), scan(0, cluster.NumSlots, 1)),
		"no limit":      frame(head(forward.Scan), scan(0, 1, 0)),
		"limit too big": frame(head(forward.Scan), scan(0, 1, read.PageItems+1)),
	} {
		_, err := n.Peers.Answer(t.Context(), f)
		if !errors.Is(err, codec.ErrMalformed) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := n.Peers.Answer(t.Context(),
		frame(head(forward.Scan), scan(0, 1, read.PageItems))); err != nil {
		t.Errorf("a request in range: %v", err)
	}
}
