//go:build heavy

package sim

import (
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/kvtest"
)

// busyShard is a store in which the lock of shard 0 is taken while a gate is shut.
type busyShard struct {
	storage.Snapshotter
	gate *gate
}

func (e busyShard) Lock(s cluster.Shard) {
	if s == 0 {
		e.gate.pass("shard")
	}
	e.Snapshotter.Lock(s)
}

// Whoever has a shard's lock may have passed the check, and not have an LSN yet. No seed can stop a
// writer there: virtual time stands still while somebody waits for a mutex.
func TestSplitWaitsForTheShardsLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var busy gate
		wrap := func(e storage.Engine) storage.Engine {
			return busyShard{e.(storage.Snapshotter), &busy}
		}
		p := kvtest.NewGroup(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 0 {
				private.Of(o).Engine = wrap
			}
		})).Node(0)
		ctx, done := within(t, time.Minute), make(chan error)
		must(t, p.Wait(ctx, func(kv.Status) bool { return p.View().Level == cluster.MaxLevel }))
		busy.close()
		go func() {
			_, err := p.Split(ctx, cluster.Shard(0).Slots(), []string{"n2"})
			done <- err
		}()
		time.Sleep(50 * time.Millisecond)
		if len(p.View().Groups) > 1 {
			t.Error("the group has split while a writer had the shard's lock")
		}
		busy.open()
		must(t, <-done)
	})
}
