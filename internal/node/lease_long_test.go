package node

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/synctest"
)

// lengthened is a coordinator whose grants have a length of the test's choice. With 0 they are
// lost.
type lengthened struct {
	cluster.Coordinator
	cluster.Keeper
	length         atomic.Int64
	granted        atomic.Uint64
	beat, released atomic.Pointer[cluster.Beat] // the last ones
}

func (c *lengthened) Beat(ctx context.Context, b cluster.Beat) (cluster.Grant, error) {
	c.beat.Store(&b)
	g, err := c.Keeper.Beat(ctx, b)
	if g.For > 0 {
		g.For = time.Duration(c.length.Load())
	}
	if g.For > 0 {
		c.granted.Store(b.Seq)
	}
	return g, err
}

func (c *lengthened) Release(ctx context.Context, b cluster.Beat) error {
	c.released.Store(&b)
	return c.Keeper.Release(ctx, b)
}

func TestBeatsTellOfTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		inner := cluster.NewMemory()
		defer inner.Close()
		c := &lengthened{Coordinator: inner, Keeper: inner.(cluster.Keeper)}
		c.length.Store(int64(time.Minute))
		n := openAlone(t, memory.New(memory.Options{}), c, clock.New())
		defer n.Close()
		if _, err := n.AssignSlots(t.Context(), cluster.AllSlots(), "", true); err != nil {
			t.Fatal(err)
		}
		after := func(length time.Duration) *cluster.Beat {
			c.length.Store(int64(length))
			time.Sleep(c.Lease())
			synctest.Wait()
			return c.beat.Load()
		}
		if b := after(0); b.Unstretched || b.Answered != c.granted.Load() {
			t.Errorf("with a long lease from heartbeat %d: %+v", c.granted.Load(), b)
		}
		if b := after(c.Lease()); !b.Unstretched {
			t.Errorf("with a short lease: %+v", b)
		}
		c.length.Store(0)
		n.lease.Release(n.state.Load().Machine)
		synctest.Wait()
		if b := c.released.Load(); b == nil || b.Answered != c.granted.Load() {
			t.Errorf("the release after the grant to heartbeat %d: %+v", c.granted.Load(), b)
		}
	})
}
