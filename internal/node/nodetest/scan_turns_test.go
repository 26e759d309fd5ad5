//go:build heavy

package nodetest

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// unindexed is a disk whose key index is never ready. Each read of a slot takes a second.
type unindexed struct {
	storage.Durable
	reading, overlaps atomic.Int32
}

func (*unindexed) Index() storage.IndexStatus {
	return storage.IndexStatus{State: storage.IndexBuilding}
}

func (*unindexed) Keys(context.Context, storage.Range, bool, func([]byte) bool) error {
	return storage.ErrNoIndex
}

func (e *unindexed) Select(slot cluster.Slot, q storage.Query) ([]storage.Entry, bool, error) {
	if e.reading.Add(1) > 1 {
		e.overlaps.Add(1)
	}
	defer e.reading.Add(-1)
	time.Sleep(time.Second)
	return e.Durable.Select(slot, q)
}

// Scans without the key index take turns, so that they cannot starve its build.
func TestScansTakeTurnsWhileTheIndexIsBuilt(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		var disk unindexed
		o := kv.Options{Dir: t.TempDir(), Sync: kv.SyncNever}
		tc.Hooks(&o).Disk.Small = true
		tc.Hooks(&o).Engine = func(e storage.Engine) storage.Engine {
			disk.Durable = e.(storage.Durable)
			return &disk
		}
		n, err := kv.Open(t.Context(), o)
		tc.Must(t, err)
		defer n.Close()
		tc.Must(t, n.Set(t.Context(), []byte("user:1"), nil))
		var scans sync.WaitGroup
		var found atomic.Int32
		for _, opts := range [][]kv.ScanOption{nil, nil, {kv.Sorted()}, {kv.Sorted()}} {
			scans.Go(func() {
				for _, err := range n.Scan(t.Context(), []byte("user:"), opts...) {
					if err == nil {
						found.Add(1)
					}
				}
			})
		}
		if scans.Wait(); found.Load() != 4 || disk.overlaps.Load() != 0 {
			t.Errorf("got %d entries and %d reads at the same time, want 4 and none", found.Load(),
				disk.overlaps.Load())
		}
	})
}
