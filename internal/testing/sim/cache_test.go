//go:build heavy

package sim

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/storage"
)

// In some plans the nodes have a limit, and a client keeps them full of evictable entries. The
// other clients notice if anything else is evicted, and rest notices what a replica has kept.

const (
	cacheLimit = 1 << 20
	// largestCached does not fit into the room that a primary keeps free, so its writer must evict.
	largestCached = cacheLimit / 10
	// followedCache begins every fourth key. These are in one slot, so Follow needs no others.
	followedCache = "{cache}-"
)

// cache is what that client knows. It writes each key once, and may then take the mark away.
type cache struct {
	written int
	acked   []int
	pinned  []int // were written again, without Evictable
	evicted []int // a linearizable read has missed them
}

func cacheKey(i int) []byte {
	if i%4 == 0 {
		return fmt.Appendf(nil, "%s%d", followedCache, i)
	}
	return mainKey("cache", i)
}

// seedCache writes more than fits.
func (w *trial) seedCache() {
	const size, together = 2 << 10, 3
	w.awaitLevel()
	c, ctx := &w.cache, within(w.t, time.Minute)
	for c.written*size < cacheLimit {
		var batch kv.Batch
		for range together {
			batch.Set(cacheKey(c.written), make([]byte, size), kv.Evictable())
			c.acked, c.written = append(c.acked, c.written), c.written+1
		}
		_, err := w.c.Node(0).Write(ctx, &batch)
		must(w.t, err)
	}
	if w.c.Node(0).Status().Evicted == 0 {
		w.t.Fatal("more was written than fits, and nothing was evicted")
	}
}

func (w *trial) startCache() {
	w.client(8010, 15*time.Millisecond, atLevel(w.useCache))
	w.startFollower(8011, &follower{mirror: mirror{prefix: followedCache}})
}

func (w *trial) useCache(ctx context.Context, r *rand.Rand, n *kv.Node) {
	c := &w.cache
	switch x := r.IntN(10); {
	case x < 6:
		w.writeCached(ctx, r, n)
	case x < 8 && len(c.acked) > 0:
		at := r.IntN(len(c.acked))
		i := c.acked[at]
		if _, err := n.Get(ctx, cacheKey(i), kv.Linearizable()); errors.Is(err, kv.ErrNotFound) {
			c.evicted, c.acked = append(c.evicted, i), append(c.acked[:at], c.acked[at+1:]...)
		}
	case x == 8 && len(c.evicted) > 0:
		w.expectCached(ctx, n, pick(r, c.evicted...), false)
	case len(c.pinned) > 0:
		w.expectCached(ctx, n, pick(r, c.pinned...), true)
	}
}

// writeCached writes an entry, for which eviction can always make room.
func (w *trial) writeCached(ctx context.Context, r *rand.Rand, n *kv.Node) {
	c := &w.cache
	i, size := c.written, r.IntN(3<<10)
	if c.written++; r.IntN(50) == 0 {
		size = largestCached - size
	}
	refusals := w.plannedRefusals()
	err := n.Set(ctx, cacheKey(i), make([]byte, size), kv.Evictable())
	switch {
	case errors.Is(err, kv.ErrFull) && w.plannedRefusals() == refusals:
		w.fail("a cache has no room for %d bytes through %s: %v", size, n.Status().ID, err)
	case err != nil:
	case r.IntN(8) > 0:
		c.acked = append(c.acked, i)
	case n.Set(ctx, cacheKey(i), []byte("pinned")) == nil:
		c.pinned = append(c.pinned, i)
	}
}

// plannedRefusals is how often stores had no room because the nemesis said so.
func (w *trial) plannedRefusals() (sum int64) {
	for _, h := range w.hosts {
		sum += h.store.refused.Load()
	}
	return sum
}

// expectCached checks that an entry is still there, or that it stays evicted.
func (w *trial) expectCached(ctx context.Context, n *kv.Node, i int, there bool) {
	it, ok := w.lookup(ctx, n, cacheKey(i), kv.Linearizable())
	switch {
	case !ok || w.plan.lossy:
	case there && string(it.Value) != "pinned":
		w.fail("%q was written without Evictable, and %s finds %d bytes at %q",
			cacheKey(i), n.Status().ID, len(it.Value), it.Version)
	case !there && !it.Version.IsZero():
		w.fail("%q was evicted, and is back through %s at %v", it.Key, n.Status().ID, it.Version)
	}
}

// finishCaching fills the cache once more, so that eviction comes to the newest entries too, and
// reads all that is known. It deletes the filling, so that eviction ends: in a full cache even a
// scan takes room, and the nodes could not be compared.
func (w *trial) finishCaching() {
	c, n, ctx := &w.cache, w.hosts[0].node.Load(), within(w.t, time.Minute)
	var filling kv.Batch
	for i := range cacheLimit/largestCached + 1 {
		key, value := mainKey("filling", i), make([]byte, largestCached)
		must(w.t, insist(ctx, func() error { return n.Set(ctx, key, value, kv.Evictable()) }))
		filling.Delete(key)
	}
	for _, i := range c.pinned {
		w.expectCached(ctx, n, i, true)
	}
	for _, i := range c.evicted {
		w.expectCached(ctx, n, i, false)
	}
	must(w.t, insist(ctx, func() error {
		_, err := n.Write(ctx, &filling)
		return err
	}))
}

// evicting adds the methods that eviction needs to a faulty engine, if e inside it has a limit.
func evicting(faulty, e storage.Engine) storage.Engine {
	evicter := e.(storage.Evicter)
	if evicter.Budget().Limit() == 0 {
		return faulty
	}
	if d, ok := faulty.(*faultyDisk); ok {
		return struct {
			*faultyDisk
			storage.Evicter
		}{d, evicter}
	}
	return struct {
		*faultyMemory
		storage.Evicter
		storage.Settler
	}{faulty.(*faultyMemory), evicter, e.(storage.Settler)}
}
