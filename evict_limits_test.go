package kv_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtest"
)

// withoutTheReplica runs f while the second node is cut off.
func withoutTheReplica(c *kvtest.Cluster, f func()) {
	c.Network.Cut("n1", "n2")
	c.Network.Partition("n2", "n1")
	f()
	time.Sleep(10 * time.Second)
	c.Network.Heal()
}

// The replica has never seen an evictable entry when it is offered a full cache.
func TestCacheFillsWhileTheReplicaIsAway(t *testing.T) {
	limit := kvtest.WithOptions(func(_ int, o *kv.Options) {
		o.MaxMemory, o.LogBytes = 4*cacheLimit, cacheLimit
	})
	for name, opts := range map[string][]kvtest.Option{
		"memory": {limit}, "disk": {limit, kvtest.OnDisk()},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := kvtest.NewGroup(t, 2, opts...)
				p := c.Node(0)
				pour(t, p, "kept", 100, 10_000)
				withoutTheReplica(c, func() {
					pour(t, p, strings.Repeat("x", 500), 1200, 10_000, kv.Evictable(), kv.AckLocal())
				})
				c.WaitStatus(1, "a copy", func(s kv.Status) bool { return s.Keys == p.Status().Keys })
			})
		})
	}
}

// A sync ends although the cache turns over faster than it is copied, and with long keys, whose
// tombstones the primary cannot keep for long.
func TestSyncOfACacheThatTurnsOver(t *testing.T) {
	for _, size := range [][2]int{{2000, 20}, {500, 1500}} {
		bubble(t, func(t *testing.T) {
			c := kvtest.NewGroup(t, 2, kvtest.WithOptions(func(_ int, o *kv.Options) {
				o.MaxMemory, o.LogBytes, o.SyncBytesPerSecond = 8*cacheLimit, cacheLimit, 400_000
			}))
			p, r, long := c.Node(0), c.Node(1), strings.Repeat("x", size[0])
			pour(t, p, long+"a", 4000, size[1], kv.Evictable())
			withoutTheReplica(c, func() {
				pour(t, p, long+"b", 6000, size[1], kv.Evictable(), kv.AckLocal())
			})
			done, ctx := r.Status().SyncsDone, within(t, 3*time.Minute)
			for i := 0; i%100 != 0 || r.Status().SyncsDone == done; i++ {
				must(t, p.Set(ctx, key(long+"c", i), make([]byte, size[1]), kv.Evictable()))
				time.Sleep(4 * time.Millisecond)
			}
		})
	}
}

// The sorted keys that a scan leaves behind do not take the place of entries.
func TestScanLeavesTheCacheFull(t *testing.T) {
	bubble(t, func(t *testing.T) {
		n, err := kv.Open(t.Context(), kv.Options{MaxMemory: 8 * cacheLimit})
		must(t, err)
		defer n.Close()
		pour(t, n, strings.Repeat("x", 400), 20_000, 10, kv.Evictable())
		time.Sleep(time.Second)
		before := n.Status().Keys
		must(t, errorOf(n.DeletePrefix(t.Context(), []byte("nothing"))))
		pour(t, n, strings.Repeat("y", 400), 15_000, 10, kv.Evictable())
		time.Sleep(time.Second)
		if after := n.Status().Keys; after < before*17/20 {
			t.Errorf("%d of %d entries are left", after, before)
		}
	})
}

func TestDeleteDoesNotWaitForRoom(t *testing.T) {
	inCaches(t, 2, func(t *testing.T, c *kvtest.Cluster) {
		p, long, ctx := c.Node(0), strings.Repeat("x", 8000), within(t, time.Second)
		must(t, p.Set(ctx, []byte("k"), nil))
		c.Network.Hang("n1", "n2")
		var wg sync.WaitGroup
		wg.Go(func() {
			for i := range 1000 { // it comes to wait for the commit of evictions
				_ = p.Set(ctx, key(long, i), nil, kv.Evictable(), kv.AckLocal())
			}
		})
		time.Sleep(200 * time.Millisecond)
		if err := p.Delete(within(t, 500*time.Millisecond), []byte("k"), kv.AckLocal()); err != nil {
			t.Error(err)
		}
		wg.Wait()
		c.Network.Heal()
		time.Sleep(10 * time.Second)
	})
}
