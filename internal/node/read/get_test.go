//go:build heavy

package read_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/testing/testnode"
)

// countedReads is an engine that counts reads, and fails the next one.
type countedReads struct {
	storage.Engine
	reads atomic.Int64
	fails atomic.Bool
}

func (e *countedReads) Get(slot cluster.Slot, key, dst []byte) (storage.Entry, bool, error) {
	e.reads.Add(1)
	if e.fails.CompareAndSwap(true, false) {
		return storage.Entry{}, false, errors.New("disk on fire")
	}
	return e.Engine.Get(slot, key, dst)
}

// TestValueReadsOnce: a plain read looks into the store once, also of an entry that will expire,
// and says of every other what Get says.
func TestValueReadsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		coordinator := cluster.NewMemory()
		defer coordinator.Close()
		e := &countedReads{Engine: memory.New(memory.Options{})}
		n := testnode.Alone(t, e, coordinator, clock.New())
		defer n.Close()
		if err := n.Assign(t.Context(), cluster.AllSlots()); err != nil {
			t.Fatal(err)
		}
		for _, op := range []request.Op{
			{Key: []byte("stays"), Value: []byte("v")},
			{Key: []byte("expires"), Value: []byte("v"), TTL: 1000},
			{Key: []byte("deleted"), Value: []byte("v")},
			{Kind: request.OpDelete, Key: []byte("deleted")},
		} {
			if _, err := n.Writes.Write(t.Context(), []request.Op{op},
				request.WriteOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		read := func(key string, value string, want error, reads int64) {
			t.Helper()
			before := e.reads.Load()
			v, err := n.Reads.Value(t.Context(), []byte(key), nil, request.ReadOptions{})
			if got := e.reads.Load() - before; string(v) != value || !errors.Is(err, want) ||
				got != reads {
				t.Errorf("%q: %q, %v, in %d reads", key, v, err, got)
			}
		}
		read("stays", "v", nil, 1)
		read("expires", "v", nil, 1)
		read("deleted", "", kverr.ErrNotFound, 1)
		read("never", "", kverr.ErrNotFound, 1)
		read("", "", kverr.ErrEmptyKey, 0)
		time.Sleep(time.Second)
		// Housekeeping may have been there first.
		if v, err := n.Reads.Value(t.Context(), []byte("expires"), nil,
			request.ReadOptions{}); !errors.Is(err, kverr.ErrNotFound) {
			t.Errorf("after its time: %q, %v", v, err)
		}
		e.fails.Store(true)
		read("stays", "v", nil, 2)
	})
}

// A process that was stopped goes on before its timers tell it that the lease is over.
func TestNoLinearizableReadWithAnOverdueLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, c := testnode.LonePrimary(t)
		c.Jump(time.Hour)
		o := request.ReadOptions{Linearizable: true}
		_, err := read.GetHere(n.Reads, t.Context(), n.State.Serving.Load(), 0, []byte("k"), nil, o)
		if !errors.Is(err, kverr.ErrFenced) {
			t.Errorf("got %v, want ErrFenced", err)
		}
	})
}
