package badger

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/yield"
)

// forget clears the caches, because the content was replaced or has just been opened. It ends a
// suspension of the cache of entries. Only the writer calls it.
func (e *Engine) forget() {
	e.known.Clear()
	if all, _ := e.cur.Load().keyCount(); all == 0 {
		e.known.Emptied()
	}
	e.entries.Resume()
}

// clearCaches drops what the engine remembers of its keys.
func (e *Engine) clearCaches() {
	e.known.Clear()
	e.entries.Clear()
}

// keyCount returns how many entries and tombstones there are, and how many hidden entries.
func (c *content) keyCount() (all, hidden int64) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for i := range c.stats.Shards {
		sh := &c.stats.Shards[i]
		all, hidden = all+sh.Entries+sh.Tombstones, hidden+sh.Hidden.Count
	}
	return all, hidden
}

// learnIfDue makes the state cache complete if that is worth it. The sweeper calls it.
func (e *Engine) learnIfDue() {
	if all, hidden := e.cur.Load().keyCount(); !e.known.WantsPass(all - hidden) {
		return
	}
	if err := e.known.Pass(e.eachKnown); err != nil {
		e.log.Debug("cannot read all keys: writes look them up", "dir", e.o.Dir, "error", err)
	}
}

// eachKnown calls f with each key that belongs into the state cache.
func (e *Engine) eachKnown(f func(key []byte, st layout.State)) error {
	c, err := e.use()
	if err != nil {
		return err
	}
	defer c.release()
	var others yield.Turn
	n, damaged := 0, false
	visit := func(key []byte, st layout.State) bool {
		if damaged = st.Damaged; damaged { // the cache cannot say that
			return false
		}
		if !isSwept(key) {
			f(key, st)
		}
		n++
		if n%politeKeys == 0 {
			others.Give()
		}
		return !e.closed.Load()
	}
	for s := range cluster.NumShards {
		pin := c.pins.Begin()
		err := c.eachUntil(cluster.Shard(s), nil, c.readSeq.Load(), visit)
		c.pins.End(pin)
		if err != nil {
			return err
		}
		if damaged {
			return storage.ErrDamaged
		}
		if e.closed.Load() {
			return errQuit
		}
	}
	return nil
}
