//go:build heavy

package scenario

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// SyncBytesPerSecond slows syncs down, but not the writes of a group that is in sync.
func TestSyncRateIsNotThatOfWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2, kvtest.WithOptions(func(_ int, o *kv.Options) { o.SyncBytesPerSecond = 1 << 10 }))
		p := primary(t, c, 0)
		follow(t, c, 1, 0)
		began := time.Now()
		fill(t, p, "a", 100, 10<<10)
		if took := time.Since(began); took > time.Second {
			t.Errorf("100 writes of 10 KiB took %v, want 1s at most", took)
		}
	})
}

// A replica waits longer and longer before it tries a dead primary again. That wait does not apply
// to the next primary.
func TestNewPrimaryIsTriedAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := trio(t, kvtest.WithCoordinator(cluster.WithAutoFailover(false)), kvtest.WithOptions(func(_ int, o *kv.Options) { o.RetryMax = time.Hour }))
		c.Kill(0)
		time.Sleep(30 * time.Minute)
		_, err := c.Node(1).Failover(within(t, time.Minute), kv.FailoverOptions{})
		must(t, err)
		began := time.Now()
		c.WaitState(2, replica.Following)
		if took := time.Since(began); took > time.Second {
			t.Errorf("n3 followed the new primary after %v, want 1s at most", took)
		}
	})
}

// A sync that has no room returns ErrFull.
func TestSyncThatDoesNotFit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 1 {
				o.MaxMemory, o.SyncPatience = 16<<20, time.Minute
			}
		}))
		fill(t, primary(t, c, 0), "a", 3000, 10<<10)
		err := c.Node(1).Replicate(within(t, time.Hour), "n1")
		if !errors.Is(err, kv.ErrFull) {
			t.Errorf("a sync without room: %v", err)
		}
	})
}

// AssignSlots does not wait for slots if the storage fails when it opens them.
func TestAssignSlotsWhenTheStorageFails(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var broken atomic.Bool
		c := newCluster(t, 2, kvtest.OnDisk(), kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 1 {
				return
			}
			testcluster.SetCommit(o, func() error {
				if broken.Load() {
					return errors.New("a disk that takes nothing")
				}
				return nil
			})
		}))
		n, ctx := primary(t, c, 0), within(t, time.Hour)
		fill(t, n, "a", 100, 10)
		for i := range 2 { // after the second round the first node's data is outdated
			if i == 1 {
				primary(t, c, 1)
			}
			must(t, c.Node(i).ReleaseSlots(ctx, cluster.AllSlots()))
			must(t, c.Node(i).Detach(ctx))
		}
		broken.Store(true)
		began := time.Now()
		_, err := n.AssignSlots(within(t, time.Hour), cluster.AllSlots())
		var op *kv.OpError
		if err == nil { // the fault came after the slots were served
			c.WaitState(0, replica.Failed)
		} else if !errors.Is(err, kv.ErrStorage) || !errors.As(err, &op) || op.Hint == "" || time.Since(began) > time.Minute {
			t.Errorf("AssignSlots with a broken disk, after %v: %v; want ErrStorage with a hint within a minute", time.Since(began), err)
		}
		broken.Store(false)
		must(t, n.Reset(within(t, time.Minute)))
		_, err = n.AssignSlots(within(t, time.Minute), cluster.AllSlots())
		must(t, err)
	})
}

// A link that is up and carries nothing is given up, and the reason says so.
func TestSilenceIsNamed(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		primary(t, c, 0)
		r := follow(t, c, 1, 0)
		seen := observe(r)
		c.Network.Intercept(func(from, _ cluster.NodeID, _ transport.Protocol, _ *transport.Frame) transport.Verdict {
			if from == "n1" {
				return transport.Lose
			}
			return transport.Pass
		})
		c.WaitState(1, replica.Stale)
		synctest.Wait()
		all := seen.All()
		if why := all[0].Cause; why == nil || !strings.Contains(why.Error(), "nothing was heard from the primary") {
			t.Errorf("the replica became %v because of %v, want the primary's silence as the reason", all[0].To, why)
		}
	})
}
