//go:build heavy

package read_test

import (
	"bytes"
	"testing"
	"testing/synctest"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/testing/testnode"
)

// emptyOnce is an engine whose next read finds nothing, and lets something happen before it says
// so.
type emptyOnce struct {
	storage.Engine
	then func()
}

func (e *emptyOnce) once() bool {
	f := e.then
	if e.then = nil; f != nil {
		f()
	}
	return f != nil
}

func (e *emptyOnce) Get(slot cluster.Slot, key, dst []byte) (storage.Entry, bool, error) {
	if e.once() {
		return storage.Entry{}, false, nil
	}
	return e.Engine.Get(slot, key, dst)
}

func (e *emptyOnce) Select(slot cluster.Slot, q storage.Query) ([]storage.Entry, bool, error) {
	if e.once() {
		return nil, false, nil
	}
	return e.Engine.Select(slot, q)
}

func (e *emptyOnce) GetMany(keys []storage.Key, bytes int) ([]storage.Entry, error) {
	if e.once() {
		return []storage.Entry{{Tombstone: true}}, nil
	}
	return e.Engine.GetMany(keys, bytes)
}

func (e *emptyOnce) Tally(q storage.TallyQuery) (storage.Tally, error) {
	if e.once() {
		return storage.Tally{}, nil
	}
	return e.Engine.Tally(q)
}

// TestReadersLookAgain: a slot goes and comes back while a read of it is under way. That it was
// empty for a moment is nobody's answer.
func TestReadersLookAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := cluster.NewMemory(cluster.WithLease(cluster.MaxLease))
		defer c.Close()
		e := &emptyOnce{Engine: memory.New(memory.Options{})}
		n := testnode.Alone(t, e, c, clock.New())
		defer n.Close()
		assign := func() {
			if err := n.Assign(t.Context(), cluster.AllSlots()); err != nil {
				t.Error(err)
			}
		}
		assign()
		k := []byte("k")
		slot := cluster.KeySlot(k)
		if _, err := n.Writes.Write(t.Context(), []request.Op{{Kind: request.OpSet, Key: k,
			Value: []byte("v")}}, request.WriteOptions{}); err != nil {
			t.Fatal(err)
		}
		away := func() {
			if err := n.Operator.ReleaseSlots(t.Context(), cluster.Slots(slot, slot)); err != nil {
				t.Error(err)
			}
			if err := n.Assign(t.Context(), cluster.Slots(slot, slot)); err != nil {
				t.Error(err)
			}
		}
		for what, read := range map[string]func() ([]byte, error){
			"Value": func() ([]byte, error) {
				return n.Reads.Value(t.Context(), k, nil, request.ReadOptions{})
			},
			"Get": func() ([]byte, error) {
				it, err := n.Reads.Get(t.Context(), k, nil, request.ReadOptions{})
				return it.Value, err
			},
			"Get, linearizable": func() ([]byte, error) {
				it, err := n.Reads.Get(t.Context(), k, nil, request.ReadOptions{Linearizable: true})
				return it.Value, err
			},
			"GetMany": func() ([]byte, error) {
				items, err := n.Reads.GetMany(t.Context(), [][]byte{k}, request.ReadOptions{})
				if err != nil {
					return nil, err
				}
				return items[0].Value, nil
			},
			"Count": func() ([]byte, error) {
				count, err := n.Reads.Count(t.Context(), k, request.ScanOptions{Slot: int(slot)})
				return bytes.Repeat([]byte("v"), count), err
			},
			"Scan": func() (v []byte, err error) {
				n.Reads.Scan(t.Context(), k, request.ScanOptions{Slot: -1},
					func(it request.Item, e error) bool { v, err = it.Value, e; return true })
				return v, err
			},
		} {
			e.then = away
			if v, err := read(); err != nil || string(v) != "v" {
				t.Errorf("%s: %q, %v", what, v, err)
			}
		}
	})
}
