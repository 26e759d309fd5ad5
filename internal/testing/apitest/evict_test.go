//go:build heavy

package apitest

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/testing/testcluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvtest"
)

const cacheLimit = 1 << 20

// inCaches runs a test with a group of so many nodes that have a limit: in memory, and on disk.
// The group holds entries without the mark, which must all be there at the end.
func inCaches(t *testing.T, nodes int, f func(t *testing.T, c *kvtest.Cluster)) {
	limit := kvtest.WithOptions(func(_ int, o *kv.Options) {
		o.MaxMemory, o.LogBytes, o.JournalBytes = cacheLimit, cacheLimit, -1
	})
	for name, opts := range map[string][]kvtest.Option{
		"memory": {limit}, "disk": {limit, kvtest.OnDisk()},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c, ctx := kvtest.NewGroup(t, nodes, opts...), t.Context()
				for i := range 20 {
					must(t, c.Node(0).Set(ctx, key("kept", i), nil, kv.Evictable()))
					must(t, c.Node(0).Set(ctx, key("kept", i), nil, kv.TTL(time.Hour)))
				}
				f(t, c)
				for i := range 20 {
					_, err := c.Node(nodes-1).Get(ctx, key("kept", i))
					must(t, err)
				}
			})
		})
	}
}

// pour writes count entries from four goroutines, and waits until eviction has come to rest.
func pour(t *testing.T, n *kv.Node, prefix string, count, size int, opts ...kv.WriteOption) {
	t.Helper()
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() {
			for i, v := w, make([]byte, size); i < count; i += 4 {
				if err := n.Set(t.Context(), key(prefix, i), v, opts...); err != nil {
					t.Errorf("entry %d of %.10s: %v", i, prefix, err)
					return
				}
			}
		})
	}
	wg.Wait()
	time.Sleep(2 * time.Second)
}

func TestEvictionReachesReplicasAndWatchers(t *testing.T) {
	testkit.Slow(t)
	inCaches(t, 2, func(t *testing.T, c *kvtest.Cluster) {
		p, r := c.Node(0), c.Node(1)
		var watcher sync.WaitGroup
		seen, deleted := map[string]bool{}, int64(0)
		watcher.Go(func() {
			for e, err := range r.Watch(within(t, time.Hour), nil, kv.Start) {
				if err != nil || string(e.Key) == "end" {
					return
				}
				if seen[string(e.Key)] = true; e.Deleted {
					delete(seen, string(e.Key))
					deleted++
				}
			}
		})
		// With such long keys, the tombstones alone would be more than the limit.
		for i := range 8 {
			long := bytes.Repeat([]byte{'a' + byte(i)}, 3000)
			pour(t, p, string(long), 70, 2000, kv.Evictable(), kv.TTL(2*time.Hour))
		}
		for _, s := range []kv.Status{p.Status(), r.Status()} {
			if s.Memory > cacheLimit || s.Keys < 100 || s.Tombstones > 40 {
				t.Errorf("%s: %d bytes, %d keys, %d tombstones", s.ID, s.Memory, s.Keys, s.Tombstones)
			}
		}
		if s := p.Status(); s.Memory > cacheLimit/16*15 {
			t.Errorf("no room is kept free: %d bytes are held", s.Memory)
		}
		testcluster.Dump(t, p) // the first scan sorts keys, which takes room too
		time.Sleep(2 * time.Second)
		same(t, p, r)
		s, held := p.Status(), testcluster.Dump(t, p)
		must(t, p.Set(t.Context(), []byte("end"), nil))
		watcher.Wait()
		if deleted != s.Evicted || len(seen) != len(held) || r.Status().Evicted != 0 {
			t.Errorf("the watcher saw %d deletions and %d keys, want %d and %d",
				deleted, len(seen), s.Evicted, len(held))
		}
		for k := range held {
			if !seen[k] {
				t.Fatalf("the watcher lacks %.20s", k)
			}
		}
	})
}

func TestFullOnlyWithoutEvictableEntries(t *testing.T) {
	inCaches(t, 1, func(t *testing.T, c *kvtest.Cluster) {
		n, ctx := c.Node(0), t.Context()
		var small sync.WaitGroup
		small.Go(func() { pour(t, n, "c-small", 500, 2000, kv.Evictable()) })
		pour(t, n, "c-large", 12, cacheLimit/2, kv.Evictable())
		small.Wait()
		before := n.Status().Evicted
		err := n.Set(ctx, []byte("c-huge"), make([]byte, cacheLimit), kv.Evictable())
		if gone := n.Status().Evicted - before; !errors.Is(err, kv.ErrFull) || gone > 0 {
			t.Errorf("a value that can never fit: %v, and %d entries were evicted", err, gone)
		}
		displace(t, n)
	})
}

// displace fills a node with entries that have no mark. None with the prefix "c-" may be left.
func displace(t *testing.T, n *kv.Node) {
	t.Helper()
	var err error
	for i := 0; err == nil; i++ {
		err = n.Set(t.Context(), key("fixed", i), make([]byte, 20_000))
	}
	if !errors.Is(err, kv.ErrFull) {
		t.Fatal(err)
	}
	time.Sleep(2 * time.Second)
	for it, err := range n.Scan(t.Context(), []byte("c-")) {
		t.Fatalf("the store is full, but %s is left (%v)", it.Key, err)
	}
}

// A replica misses more than logs and tombstones reach back, so it gets a full cache beside its
// own. Then it takes over, and evicts what it has got.
func TestEvictableAfterSyncAndFailover(t *testing.T) {
	testkit.Slow(t)
	inCaches(t, 2, func(t *testing.T, c *kvtest.Cluster) {
		p, r := c.Node(0), c.Node(1)
		long := "c-" + string(bytes.Repeat([]byte("x"), 500))
		pour(t, p, long+"a", 120, 10_000, kv.Evictable())
		before := p.Status().SyncsFull
		c.Network.Cut("n1", "n2")
		c.Network.Partition("n2", "n1")
		time.Sleep(time.Millisecond) // a session that fell behind first would keep its tombstones
		pour(t, p, long+"b", 300, 10_000, kv.Evictable(), kv.AckLocal())
		time.Sleep(10 * time.Second)
		c.Network.Heal()
		inStep(t, p, r)
		inSync(t, c, 1)
		if got, want := r.Status().Keys, p.Status().Keys; got != want {
			t.Errorf("the replica has %d keys of %d", got, want)
		}
		if p.Status().SyncsFull == before {
			t.Error("there was no full sync")
		}
		c.Kill(0)
		c.WaitStatus(1, "primary", func(s kv.Status) bool { return s.CanWrite })
		displace(t, r)
	})
}

func TestEvictableAfterRestoreAndRestart(t *testing.T) {
	for _, dir := range []string{"", t.TempDir()} {
		bubble(t, func(t *testing.T) {
			ctx, o := t.Context(), kv.Options{Dir: dir, Sync: kv.SyncNever, MaxMemory: cacheLimit}
			n, err := kv.Open(ctx, o)
			must(t, err)
			defer func() { n.Close() }()
			pour(t, n, "c-", 120, 10_000, kv.Evictable())
			var file bytes.Buffer
			_, err = n.Backup(ctx, &file, kv.Version{})
			must(t, err)
			_, err = kv.Restore(ctx, n, &file)
			must(t, err)
			if dir != "" {
				must(t, n.Close())
				n, err = kv.Open(ctx, o)
				must(t, err)
			}
			if keys := n.Status().Keys; keys < 60 {
				t.Fatalf("%d keys were restored", keys)
			}
			displace(t, n)
		})
	}
}

// Tombstones stay until the replica has confirmed them. While it is silent, writers wait for it
// rather than empty the cache.
func TestEvictionWithASilentReplica(t *testing.T) {
	testkit.Slow(t)
	inCaches(t, 2, func(t *testing.T, c *kvtest.Cluster) {
		p, long := c.Node(0), string(bytes.Repeat([]byte("x"), 8000))
		// This widens the window of the log. Otherwise its gate would stop the writer first.
		pour(t, p, long+"old", 100, 0, kv.Evictable(), kv.AckLocal())
		c.Network.Hang("n1", "n2")
		var err error
		for i, ctx := 0, within(t, time.Second); err == nil && i < 1000; i++ {
			err = p.Set(ctx, key(long, i), nil, kv.Evictable(), kv.AckLocal())
		}
		if keys := p.Status().Keys; !errors.Is(err, context.DeadlineExceeded) ||
			errors.Is(err, kv.ErrUnconfirmed) || keys < 80 {
			t.Errorf("%v, with %d keys left", err, keys)
		}
		pour(t, p, long, 200, 0, kv.Evictable(), kv.AckLocal())
		c.Network.Heal()
		inStep(t, p, c.Node(1))
	})
}

func TestEvictionSparesWhatIsRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		ctx := t.Context()
		n, err := kv.Open(ctx, kv.Options{MaxMemory: cacheLimit})
		must(t, err)
		defer n.Close()
		pour(t, n, "hot", 100, 100, kv.Evictable())
		for round := range 20 {
			for i := range 100 {
				_, err := n.Get(ctx, key("hot", i))
				must(t, err)
			}
			pour(t, n, string(key("cold", round)), 500, 100, kv.Evictable())
		}
		if s := n.Status(); s.Evicted == 0 || s.LiveBytes < cacheLimit/3 {
			t.Errorf("%d entries were evicted, %d bytes are live", s.Evicted, s.LiveBytes)
		}
	})
}
