package kvcache

import (
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/wait"
)

// The watch only makes near entries go sooner. It never prolongs one beyond MaxStale: an event may
// have been long on its way, and says nothing about the other groups.

// listenPause is the wait before a watch that has ended is begun again.
const listenPause = 100 * time.Millisecond

// listen drops near entries that change, until the cache or the node is closed.
func (c *Cache[V]) listen() {
	for {
		err := c.watch()
		if errors.Is(err, kv.ErrVersionGone) {
			c.distrust()
		}
		if errors.Is(err, kv.ErrClosed) || wait.Sleep(c.ctx, listenPause) != nil {
			return
		}
	}
}

func (c *Cache[V]) watch() error {
	// Not kv.Now: what was read before the watch began must go, so that moment must be known.
	from, err := c.n.Position(c.ctx, kv.AllGroups())
	if err != nil {
		return err
	}
	c.distrust()
	for e, err := range c.n.Watch(c.ctx, []byte(c.o.Prefix), from, kv.AllGroups(), kv.KeysOnly()) {
		if err != nil {
			return err
		}
		c.changed(string(e.Key[len(c.o.Prefix):]), e.Version)
	}
	return nil
}

// distrust drops all that was read so far, because changes may have been missed.
func (c *Cache[V]) distrust() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.near.clear()
	for _, f := range c.flights {
		f.deaf = true
	}
}

func (c *Cache[V]) changed(key string, v kv.Version) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if e := c.near.byKey[key]; e != nil && !includes(e.version, v) {
		c.near.drop(key)
	}
	if f := c.flights[key]; f != nil {
		f.heard = v
		select {
		case f.wake <- struct{}{}:
		default:
		}
	}
}

// includes reports whether what was read at one version is known not to be older than a change. So
// the events of a load's own claim and value drop nothing.
func includes(read, change kv.Version) bool {
	return change.IsZero() ||
		read.Group() == change.Group() && read.Epoch() == change.Epoch() && read.LSN() >= change.LSN()
}
