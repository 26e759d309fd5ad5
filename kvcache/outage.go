package kvcache

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/wait"
)

// A cache that is slower than its source is of no use. So once a group has kept a call waiting in
// vain, flights do without that group. One goroutine asks in their place until it answers again.

// access tells what a group does not answer. One that lacks replicas still answers reads.
type access uint8

const (
	reads access = iota
	writes
)

// outage is a group that does not answer. The zero group stands for slots without an owner.
type outage struct {
	group cluster.GroupID
	of    access
}

const (
	// minPatience is the least time that a read gets. A call that fails sooner costs too little to
	// count as an outage.
	minPatience = 100 * time.Millisecond
	probePause  = 100 * time.Millisecond
	// unusedPrefix is what a probe scans. A scan waits for the pending writes of its range.
	unusedPrefix = "\xffkvcache probe"
)

var errSilent = errors.New("kvcache: the store does not answer")

// patience returns how long a flight waits for a read. Half of the caller's time is for the load.
func (c *Cache[V]) patience(ctx context.Context) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return min(max(time.Until(end)/2, minPatience), c.o.storeTimeout())
	}
	return c.o.storeTimeout()
}

func (c *Cache[V]) outageOf(key string, of access) outage {
	g, _ := c.n.View().Owner(cluster.KeySlot(c.storeKey(key)))
	return outage{g.ID, of}
}

// isSilent reports whether the group of a key is known not to answer.
func (c *Cache[V]) isSilent(key string, of access) bool {
	c.mu.RLock()
	none := len(c.outages) == 0
	c.mu.RUnlock()
	if none {
		return false
	}
	o := c.outageOf(key, of)
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.outages[o]
}

// waitedInVain reports whether a call has taken long, and has brought no answer.
func waitedInVain(began clock.Stopwatch, err error) bool {
	return err != nil && !errors.Is(err, kv.ErrNotFound) && !errors.Is(err, kv.ErrConflict) &&
		began.Elapsed() >= minPatience
}

// noteAnswer begins an outage if a call has waited in vain. The caller is one of c.running.
func (c *Cache[V]) noteAnswer(key string, of access, began clock.Stopwatch, err error) {
	if !waitedInVain(began, err) {
		return
	}
	o := c.outageOf(key, of)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outages[o] {
		return
	}
	c.outages[o] = true
	c.running.Go(func() {
		for !c.answers(c.storeKey(key), of) && wait.Sleep(c.ctx, probePause) == nil {
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.outages, o)
	})
}

// answers probes the group of a key. It moves no value, and its read waits for no commit: one key
// that is huge, or has a write pending, must not keep the whole group out.
func (c *Cache[V]) answers(key []byte, of access) bool {
	ctx, cancel := context.WithTimeout(c.ctx, c.o.storeTimeout())
	defer cancel()
	began := clock.Start()
	var err error
	if of == writes { // an empty value counts as a miss
		err = c.n.Set(ctx, key, nil, kv.IfAbsent(), kv.TTL(time.Millisecond), kv.AckInSync())
	} else {
		slot := kv.InSlot(cluster.KeySlot(key))
		for _, err = range c.n.Scan(ctx, []byte(unusedPrefix), slot, kv.Limit(1), kv.KeysOnly()) {
		}
	}
	return !waitedInVain(began, err)
}
