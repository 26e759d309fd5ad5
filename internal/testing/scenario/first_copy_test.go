//go:build heavy

package scenario

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
)

// The group is handed over while a replica installs its first copy. The replica follows the new
// primary, and takes over when all others are gone.
func TestHandOverWhileTheFirstCopyIsInstalled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := newGate()
		c := newCluster(t, 3, kvtest.WithCoordinator(cluster.WithAutoFailover(true)), kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 2 {
				testcluster.SetStep(o, func(step string) error {
					if step == "install" {
						g.Pass()
					}
					return nil
				})
			}
		}))
		ctx := within(t, 10*time.Minute)
		p := primary(t, c, 0)
		fill(t, p, "a", 200, 100)
		follow(t, c, 1, 0)
		go func() { _ = c.Node(2).Replicate(ctx, "n1") }()
		<-g.Reached
		must(t, p.HandOver(ctx, "n2"))
		time.Sleep(time.Second)
		close(g.Open)
		time.Sleep(time.Second)
		if s := c.Node(2).Status(); s.State != replica.Following {
			t.Errorf("the node is %v, want Following", s.State)
		}
		c.Kill(0)
		time.Sleep(5 * time.Second)
		must(t, c.Node(1).Set(ctx, []byte("k"), []byte("v")))
		c.Kill(1)
		time.Sleep(5 * time.Minute)
		if s := c.Node(2).Status(); s.State != replica.Primary {
			t.Fatalf("the last member in sync is %v, want Primary", s.State)
		}
	})
}

// A staging store may stop fitting the base, if failovers lead to another history and back. It then
// never fits again, so the replica must begin a new one.
func TestAStagingStoreThatCannotBeInstalledIsDropped(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var refused, copiedAgain atomic.Bool
		step := func(step string) error {
			switch {
			case step == "shard" && refused.Load():
				copiedAgain.Store(true)
			case step == "install" && !copiedAgain.Load():
				refused.Store(true)
				return storage.ErrIncomplete
			}
			return nil
		}
		c := newCluster(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 1 {
				testcluster.SetStep(o, step)
			}
		}))
		fill(t, primary(t, c, 0), "a", 200, 100)

		must(t, c.Node(1).Replicate(within(t, time.Minute), "n1"))

		if s := c.Node(1).Status(); s.State != replica.Following || !refused.Load() {
			t.Errorf("the node is %v, and an install was refused: %v", s.State, refused.Load())
		}
	})
}

// Writers overwrite a few keys faster than the link of a new replica carries. The deltas are small,
// but the log is always ahead. The primary slows the writers down until the replica follows.
func TestWritersOverwriteFasterThanASync(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2)
		p := primary(t, c, 0)
		c.Network.Rate("n1", "n2", 1<<20)
		fill(t, p, "k", 150, 10_000)
		ctx, stop := context.WithCancel(within(t, time.Hour))
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			for i := 0; ctx.Err() == nil; i++ {
				_ = p.Set(ctx, key("k", i%150), value("v", i, 10_000))
				time.Sleep(2 * time.Millisecond)
			}
		}()
		go func() { _ = c.Node(1).Replicate(ctx, "n1") }()
		began := time.Now()
		for time.Since(began) < 3*time.Minute && c.Node(1).Status().State != replica.Following {
			time.Sleep(time.Second)
		}
		s := c.Node(1).Status().State
		stop()
		<-ended
		if s != replica.Following {
			t.Errorf("after %v the replica is %v", time.Since(began), s)
		}
	})
}

// The entries fit into the replica's memory, but not what they need besides. Replicate says so.
func TestReplicaIsJustTooSmall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCluster(t, 2, kvtest.WithOptions(func(i int, o *kv.Options) {
			if i == 1 {
				o.MaxMemory = 4_110_000 // the entries alone take 4,096,000
			}
		}))
		fill(t, primary(t, c, 0), "a", 4000, 1000)
		began := time.Now()
		err := c.Node(1).Replicate(within(t, 10*time.Minute), "n1")
		if took := time.Since(began); !errors.Is(err, kv.ErrFull) || took > 2*time.Minute {
			t.Errorf("%v after %v, want ErrFull soon", err, took)
		}
	})
}
