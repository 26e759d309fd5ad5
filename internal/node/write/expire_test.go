//go:build heavy

package write_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/testing/testnode"
)

// slowDue is an engine that takes a second to look for expired entries.
type slowDue struct {
	*memory.Engine
	busy, overlapped atomic.Bool
}

func (e *slowDue) Due(now int64, max int) ([]storage.DueKey, int64) {
	if e.busy.Swap(true) {
		e.overlapped.Store(true)
	}
	defer e.busy.Store(false)
	time.Sleep(time.Second)
	return e.Engine.Due(now, max)
}

// Each snapshot calls ExpireDue, beside the node's own sweep.
func TestCallersOfExpireDueTakeTurnsAtTheEngine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		coordinator := cluster.NewMemory()
		defer coordinator.Close()
		e := &slowDue{Engine: memory.New(memory.Options{})}
		n := testnode.Alone(t, e, coordinator, clock.New())
		defer n.Close()
		if err := n.Assign(t.Context(), cluster.AllSlots()); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		var snapshots sync.WaitGroup
		begun := time.Now()
		for range 10 {
			snapshots.Go(func() { n.Writes.ExpireDue(ctx, n.State.Load().Term, 0) })
		}
		snapshots.Wait()
		if e.overlapped.Load() {
			t.Error("two goroutines were in Due at once")
		}
		if took := time.Since(begun); took > 4*time.Second {
			t.Errorf("callers with 3s to spare took %v", took)
		}
	})
}
