//go:build heavy

package scenario

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	tc "github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/replica"
)

// These tests make the mistakes that kvctl refuses, with the calls of Go.

func TestFailoverOnAFailedNodeLeavesThePrimaryAlone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var broken atomic.Bool
		c := tc.NewGroup(t, 2, onDisk(func(i int, o *kv.Options) {
			tc.SetCommit(o, func() error {
				if i == 1 && broken.Load() {
					return tc.ErrPlanned
				}
				return nil
			})
		}))
		ctx, epoch := within(t, time.Minute), c.Node(0).Status().Epoch
		broken.Store(true)
		must(t, c.Node(0).Set(ctx, []byte("k"), nil))
		c.WaitState(1, replica.Failed)
		_, err := c.Node(1).Failover(ctx, kv.FailoverOptions{Force: true})
		if !errors.Is(err, kv.ErrStorage) {
			t.Errorf("got %v, want ErrStorage", err)
		}
		if s := c.Node(0).Status(); s.State != replica.Primary || s.Epoch != epoch {
			t.Errorf("the primary is %v in epoch %d, and led epoch %d", s.State, s.Epoch, epoch)
		}
	})
}

// The primary is cut off from the coordinator only, so it serves until its lease ends.
func TestAssertDeadOfAPrimaryThatAnswers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := tc.NewGroup(t, 2)
		ctx, k := within(t, time.Minute), []byte("k")
		must(t, c.Node(0).Set(ctx, k, []byte("old")))
		c.CutCoordinator(0, true)
		_, err := c.Node(1).Failover(ctx, kv.FailoverOptions{Force: true, AssertDead: true})
		must(t, err)
		must(t, c.Node(1).Set(ctx, k, []byte("new")))
		if got, _ := c.Node(0).Get(within(t, time.Second), k); string(got) == "old" {
			t.Error("the old primary answers beside the new one")
		}
	})
}

func TestReleaseOfAnotherGroupsSlots(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := newCluster(t, 2), within(t, time.Minute)
		for i := range cluster.Slot(2) {
			_, err := c.Node(int(i)).AssignSlots(ctx, cluster.Slots(i, i))
			must(t, err)
		}
		if err := c.Node(1).ReleaseSlots(ctx, cluster.Slots(0, 0)); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("got %v, want ErrInvalid", err)
		}
		must(t, c.Node(1).ReleaseSlots(ctx, cluster.Slots(2, 2))) // it is free already
		for range 2 {
			must(t, c.Node(1).ReleaseSlots(ctx, cluster.AllSlots())) // all that it has
		}
		if free := c.Node(1).View().Unowned(); free.Has(0) || !free.Has(1) {
			t.Errorf("slots %s are free, want all but 0", free)
		}
	})
}
