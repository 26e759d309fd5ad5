//go:build heavy

package scenario

import (
	"context"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
)

// endsAfterWrite is a context that is cancelled once a node's log has passed an LSN.
type endsAfterWrite struct {
	context.Context
	n   *kv.Node
	lsn cluster.LSN
}

func (c endsAfterWrite) Err() error {
	if cluster.LSN(c.n.Status().LSN) > c.lsn {
		return context.Canceled
	}
	return nil
}

// An assignment that clears earlier data is cancelled, and the operator adopts the rest. No entry
// may be left without its receipt.
func TestAdoptAfterInterruptedClearing(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, ctx := kvtest.NewCluster(t, 2), t.Context()
		a, b := tc.Primary(t, c, 0), c.Node(1)
		key, once := []byte("k"), kv.Once(kv.NewRequestID())
		_, err := a.Add(ctx, key, 1, once)
		must(t, err)
		slot := cluster.Slots(cluster.KeySlot(key), cluster.KeySlot(key))
		must(t, a.ReleaseSlots(ctx, slot))
		_, err = b.AssignSlots(ctx, slot)
		must(t, err)
		must(t, b.ReleaseSlots(ctx, slot))
		time.Sleep(2 * time.Second)

		_, err = a.AssignSlots(endsAfterWrite{ctx, a, cluster.LSN(a.Status().LSN)}, slot)
		mustMatch(t, err, context.Canceled)
		_, err = a.AssignSlots(ctx, slot, kv.Adopt())
		must(t, err)
		if sum, err := a.Add(ctx, key, 1, once); sum != 1 || err != nil {
			t.Errorf("the repeated Add returns %d, %v; want 1", sum, err)
		}
	})
}
