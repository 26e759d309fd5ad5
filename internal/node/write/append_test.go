//go:build heavy

package write_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/storage/record"
	"github.com/hessonite/kv/internal/testing/testnode"
)

// refusing is an engine that applies nothing once it is broken. It then lets a test act at the next
// moment at which a shard is unlocked.
type refusing struct {
	*memory.Engine
	broken   bool
	refused  int
	unlocked func()
}

func (e *refusing) Apply(lsn cluster.LSN, recs []record.Record) error {
	if !e.broken {
		return e.Engine.Apply(lsn, recs)
	}
	e.refused++
	return errors.New("planned fault")
}

func (e *refusing) Unlock(shard cluster.Shard) {
	e.Engine.Unlock(shard)
	if act := e.unlocked; e.refused > 0 && act != nil {
		e.unlocked = nil
		act()
	}
}

// A second entry would be decided without the first, and replicas would get both.
func TestNothingIsAppendedAfterAFailedApply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		coordinator := cluster.NewMemory()
		defer coordinator.Close()
		e := &refusing{Engine: memory.New(memory.Options{})}
		n := testnode.Alone(t, e, coordinator, clock.New())
		defer n.Close()
		if err := n.Assign(t.Context(), cluster.AllSlots()); err != nil {
			t.Fatal(err)
		}
		write := func() {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
			defer cancel()
			ops := []request.Op{{Key: []byte("k")}}
			if _, err := n.Writes.Write(ctx, ops, request.WriteOptions{}); err == nil {
				t.Error("a write has succeeded")
			}
		}
		synctest.Wait()
		e.broken, e.unlocked = true, write
		if write(); e.refused != 1 || e.unlocked != nil {
			t.Errorf("%d entries were appended; second write made: %t", e.refused, e.unlocked == nil)
		}
	})
}
