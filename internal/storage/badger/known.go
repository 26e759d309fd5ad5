package badger

import (
	"bytes"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/yield"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/layout"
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

// learnIfDue makes the state cache complete for the shards in which that is worth it. The sweeper
// calls it.
func (e *Engine) learnIfDue() {
	for _, s := range e.shardsToLearn() {
		if e.closed.Load() {
			return
		}
		if err := e.learn(s); err != nil {
			e.log.Debug("cannot read the keys of a shard: writes look them up", "dir", e.o.Dir,
				"shard", s, "error", err)
		}
	}
}

// shardsToLearn returns none unless all keys fit. Otherwise each pass would displace another's.
func (e *Engine) shardsToLearn() (due []cluster.Shard) {
	c := e.cur.Load()
	if all, hidden := c.keyCount(); !e.known.Fits(all - hidden) {
		return nil
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	for i := range c.stats.Shards {
		sh := &c.stats.Shards[i] // a pass reads its hidden keys too
		if e.known.WantsPass(cluster.Shard(i), sh.Entries+sh.Tombstones) {
			due = append(due, cluster.Shard(i))
		}
	}
	return due
}

// learn gives the state cache all keys of a shard.
func (e *Engine) learn(s cluster.Shard) error {
	return e.known.Pass(s, func(add func([]byte, layout.State)) error { return e.eachKnown(s, add) })
}

// eachKnown calls f with each key of a shard that belongs into the state cache.
func (e *Engine) eachKnown(s cluster.Shard, f func(key []byte, st layout.State)) error {
	c, err := e.use()
	if err != nil {
		return err
	}
	defer c.release()
	var others yield.Turn
	var part statePart
	for from := layout.ShardFirst(s); from != nil; {
		if e.closed.Load() {
			return errQuit
		}
		from, err = part.read(c, s, from, &others)
		if err != nil {
			return err
		}
		for i, key := range part.keys {
			f(key, part.states[i])
		}
	}
	return nil
}

// statePartKeys is how many keys a pass reads before it verifies them.
const statePartKeys = 4096

// statePart holds states back until their blocks are verified, because the cache answers with them
// at once.
type statePart struct {
	keys   [][]byte // they share text, as far as it has had room
	states []layout.State
	text   []byte
}

// read reads the next keys of a shard. It returns the key at which the next part begins, or nil.
func (p *statePart) read(
	c *content, s cluster.Shard, from []byte, others *yield.Turn,
) (next []byte, err error) {
	defer c.pins.End(c.pins.Begin())
	p.keys = p.keys[:0]
	p.states = p.states[:0]
	p.text = p.text[:0]
	n, damaged := 0, false
	err = c.eachUntil(s, from, c.readSeq.Load(), func(key []byte, st layout.State) bool {
		if n == statePartKeys {
			next = bytes.Clone(key)
			return false
		}
		if !isSwept(key) {
			p.text = append(p.text, key...)
			p.keys = append(p.keys, p.text[len(p.text)-len(key):])
			p.states = append(p.states, st)
		}
		n++
		if n%politeKeys == 0 {
			others.Give()
		}
		damaged = st.Damaged // the cache cannot say that
		return !damaged
	})
	if err == nil && damaged {
		return nil, storage.ErrDamaged
	}
	return next, err
}
