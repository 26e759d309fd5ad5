package badger

import (
	"bytes"
	"sync"
	"sync/atomic"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// shardLock is the lock of a shard that callers take. It also holds what was applied to the shard
// and is not committed yet.
type shardLock struct {
	mu    sync.Mutex
	last  atomic.Uint64 // LSN of the last Apply
	buf   []byte        // for encoding keys
	seen  []sighting    // found by Current and Sight since Lock: the committer need not look again
	pends pends
}

// sighting is a key and what it holds.
type sighting struct {
	key   []byte
	state entryState
}

// maxSeen is how many sightings are kept. keptKey is the largest size of a key's buffer that is
// kept for the next use.
const (
	maxSeen = 8
	keptKey = 128
)

// pends are the changes of a shard that are not committed. It has a lock of its own, because the
// committer never takes a lock that callers hold.
type pends struct {
	mu sync.Mutex
	m  map[string]*change
	// emptying is the last change that empties the shard, until it is committed. Meanwhile, what
	// the database and known say about the shard is void.
	emptying atomic.Pointer[change]
}

func (p *pends) get(key []byte) *change {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.m[string(key)]
}

// Lock takes the lock of a shard. Readers do not need it.
func (e *Engine) Lock(s cluster.Shard) { e.shards[s].mu.Lock() }

// Unlock releases the lock of a shard.
func (e *Engine) Unlock(s cluster.Shard) {
	sh := &e.shards[s]
	for i := range sh.seen {
		if s := &sh.seen[i]; cap(s.key) > keptKey {
			s.key = nil
		}
	}
	sh.seen = sh.seen[:0]
	sh.mu.Unlock()
}

// see notes what the key in buf holds.
func (sh *shardLock) see(state entryState) {
	n := len(sh.seen)
	switch {
	case n == maxSeen:
		return
	case n < cap(sh.seen):
		sh.seen = sh.seen[:n+1]
	default:
		sh.seen = append(sh.seen, sighting{})
	}
	s := &sh.seen[n]
	s.key, s.state = append(s.key[:0], sh.buf...), state
}

// add makes a change pending. The caller holds the shard's lock.
func (sh *shardLock) add(ch *change, known *known) {
	sh.pends.mu.Lock()
	defer sh.pends.mu.Unlock()
	if ch.empties {
		sh.pends.m, sh.seen = nil, sh.seen[:0]
		sh.pends.emptying.Store(ch)
		if ch.meta&flagTombstone != 0 {
			return
		}
	}
	sighted := sh.takeSighting(ch.key)
	if old := sh.pends.m[string(ch.key)]; old != nil {
		ch.prev = old.state()
	} else if sh.pends.emptying.Load() == nil {
		ch.prev = sighted
		if ch.prev.kind == kindUnknown {
			ch.prev = known.get(ch.key)
		}
	}
	if ch.prev.kind == kindTombstone || isHidden(ch.key) {
		// A tombstone or a receipt may be removed before the commit, so the committer has to look
		// for itself.
		ch.prev = entryState{}
	}
	if sh.pends.m == nil {
		sh.pends.m = map[string]*change{}
	}
	sh.pends.m[string(ch.key)] = ch
}

// takeSighting returns what Current or Sight has found for a key since Lock. It forgets that,
// because the key is about to change.
func (sh *shardLock) takeSighting(key []byte) (state entryState) {
	for i := range sh.seen {
		if s := &sh.seen[i]; bytes.Equal(s.key, key) {
			state, s.key = s.state, s.key[:0]
		}
	}
	return state
}

// drop removes a refused change from pends, unless a later change has taken its place.
func (sh *shardLock) drop(ch *change) {
	sh.pends.emptying.CompareAndSwap(ch, nil)
	sh.pends.mu.Lock()
	defer sh.pends.mu.Unlock()
	if sh.pends.m[string(ch.key)] == ch {
		delete(sh.pends.m, string(ch.key))
	}
}

// settle removes a committed change from pends, unless a later change has taken its place. In the
// same step it notes the change in known, so that a later change finds it in one place or the
// other.
func (sh *shardLock) settle(ch *change, known *known) {
	if ch.empties {
		known.forget()
		sh.pends.emptying.CompareAndSwap(ch, nil)
	}
	sh.pends.mu.Lock()
	defer sh.pends.mu.Unlock()
	if sh.pends.m[string(ch.key)] == ch {
		delete(sh.pends.m, string(ch.key))
		if !isHidden(ch.key) {
			known.note(ch.key, ch.state())
		}
	}
}

// Current implements storage.Engine. If no change of the key is pending, Current has to read the
// disk.
func (e *Engine) Current(slot cluster.Slot, key []byte) (storage.Entry, bool) {
	sh := &e.shards[slot.Shard()]
	full := dataKey(sh.buf[:0], slot, key)
	sh.buf = full
	if ch := sh.pends.get(full); ch != nil {
		return ch.entry(), true
	}
	if sh.pends.emptying.Load() != nil {
		return storage.Entry{}, false
	}
	c, err := e.use()
	if err != nil {
		return storage.Entry{}, false
	}
	defer c.release()
	out, state, err := c.get(full, nil)
	if err != nil {
		e.fail(err)
		return storage.Entry{}, false
	}
	state.evictable = out.Evictable
	sh.see(state)
	if state.kind == kindNone {
		return storage.Entry{}, false
	}
	out.Key = key
	return out, true
}

// restart forgets everything that is pending, because the content was replaced or has just been
// opened.
func (e *Engine) restart(base storage.Base) {
	for i := range e.shards {
		sh := &e.shards[i]
		sh.last.Store(0)
		sh.pends.mu.Lock()
		sh.pends.m = nil
		sh.pends.emptying.Store(nil)
		sh.pends.mu.Unlock()
	}
	e.queue.restart(base.LSN, base.History)
	e.noteBase()
}
