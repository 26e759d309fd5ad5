//go:build heavy

package apitest

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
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
	testkit.Slow(t)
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
	testkit.Slow(t)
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
		for i := range 150 { // the cache is full, and the window of the log is wide
			must(t, p.Set(ctx, key(long, 1000+i), nil, kv.Evictable(), kv.AckLocal()))
		}
		c.Network.Hang("n1", "n2")
		var wg sync.WaitGroup
		var written atomic.Int32
		wg.Go(func() {
			for i := range 1000 { // it comes to wait for the commit of evictions
				_ = p.Set(ctx, key(long, i), nil, kv.Evictable(), kv.AckLocal())
				written.Add(1)
			}
		})
		time.Sleep(200 * time.Millisecond)
		if err := p.Delete(within(t, 500*time.Millisecond), []byte("k"), kv.AckLocal()); err != nil {
			t.Error(err)
		}
		if written.Load() == 1000 {
			t.Error("the writer has not had to wait")
		}
		wg.Wait()
		c.Network.Heal()
		time.Sleep(10 * time.Second)
	})
}

// mustNotEvictInVain writes smaller and smaller values, until one fits. It returns that size.
func mustNotEvictInVain(t *testing.T, n *kv.Node, key []byte, limit int) int {
	t.Helper()
	value, before := make([]byte, limit), n.Status().Evicted
	for size := limit; size > 0; size -= limit / 256 {
		err := n.Set(t.Context(), key, value[:size], kv.Evictable())
		if err == nil {
			return size
		}
		if gone := n.Status().Evicted - before; gone > 0 || !errors.Is(err, kv.ErrFull) {
			t.Fatalf("a value of %d bytes has evicted %d entries: %v", size, gone, err)
		}
	}
	return 0
}

func TestRefusedWriteEvictsNothing(t *testing.T) {
	testkit.Slow(t)
	for _, size := range []int{200, 4000} {
		inCaches(t, 1, func(t *testing.T, c *kvtest.Cluster) {
			pour(t, c.Node(0), "c", cacheLimit/(size+200), size, kv.Evictable())
			if got := mustNotEvictInVain(t, c.Node(0), []byte("big"), cacheLimit); got < cacheLimit/8*7 {
				t.Errorf("the largest value that fits has %d bytes", got)
			}
		})
	}
}

// A primary cannot evict the entries of slots that it has released.
func TestReleasedEntriesAreNotEvictable(t *testing.T) {
	inCaches(t, 1, func(t *testing.T, c *kvtest.Cluster) {
		n, slot := c.Node(0), cluster.KeySlot([]byte("away"))
		pour(t, n, "{away}", 100, 4000, kv.Evictable())
		pour(t, n, "c", 100, 4000, kv.Evictable())
		must(t, n.ReleaseSlots(t.Context(), cluster.Slots(slot, slot)))
		if got := mustNotEvictInVain(t, n, []byte("big"), cacheLimit); got < cacheLimit/2 {
			t.Errorf("the largest value that fits has %d bytes", got)
		}
	})
}

// A sync that has stalled needs the tombstones of the evictions. The write goes first.
func TestLargeWriteDuringASync(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := kvtest.NewCluster(t, 2, kvtest.WithOptions(func(_ int, o *kv.Options) {
			o.MaxMemory, o.LogBytes, o.SyncBytesPerSecond = cacheLimit, cacheLimit, 50_000
		}))
		p := testcluster.Primary(t, c, 0)
		pour(t, p, strings.Repeat("x", 1000), 400, 4000, kv.Evictable())
		var wg sync.WaitGroup
		defer wg.Wait()
		wg.Go(func() { _ = c.Node(1).Replicate(within(t, 3*time.Second), "n1") })
		time.Sleep(time.Second)
		mustNotEvictInVain(t, p, []byte("big"), cacheLimit)
	})
}

// Receipts of refusals need no room, so a full store can be a little above its limit.
func TestFullStoreFitsIntoAnEmptyOne(t *testing.T) {
	limit := kvtest.WithOptions(func(_ int, o *kv.Options) { o.MaxMemory = cacheLimit })
	for _, opts := range [][]kvtest.Option{{limit}, {limit, kvtest.OnDisk()}} {
		bubble(t, func(t *testing.T) {
			c := kvtest.NewCluster(t, 2, opts...)
			p := testcluster.Primary(t, c, 0)
			displace(t, p)
			for range 400 {
				_ = p.Set(t.Context(), key("fixed", 0), nil, kv.IfAbsent(), kv.Once(kv.NewRequestID()))
			}
			must(t, c.Node(1).Replicate(within(t, 10*time.Second), "n1"))
		})
	}
}
