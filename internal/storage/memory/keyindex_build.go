package memory

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage/record"
)

// build is the builder's goroutine. It ends when the index equals the live keys, or when the engine
// is closed. It adds before it removes, because scans wait only for keys that are lacking.
func (x *keyIndex) build() {
	for {
		lacking, stale := x.takeWork()
		switch {
		case !lacking.empty():
			x.fill(&lacking)
		case !stale.empty():
			x.sweep(&stale)
		default:
			return
		}
	}
}

// takeWork returns what the builder does next. A shard whose table is replaced after this call is
// noted anew.
func (x *keyIndex) takeWork() (lacking, stale shardSet) {
	x.e.keys.mu.Lock()
	defer x.e.keys.mu.Unlock()
	closed := x.e.closed.Load()
	if !closed && !x.lacking.empty() {
		lacking, x.lacking = x.lacking, lacking
		return lacking, stale
	}
	if x.complete != nil {
		x.ready.Store(!closed)
		x.done.Store(0)
		x.total.Store(0)
		close(x.complete)
		x.complete = nil
	}
	if !closed {
		stale, x.stale = x.stale, stale
	}
	x.building = !stale.empty()
	return lacking, stale
}

// fill adds the keys of some shards. Writers keep the index from the moment that their shard's turn
// begins.
func (x *keyIndex) fill(shards *shardSet) {
	e := x.e
	e.each(shards, func(sh *shard) {
		sh.mu.RLock()
		x.total.Add(int64(sh.entries) - sh.hidden.count)
		sh.mu.RUnlock()
	})
	e.each(shards, func(sh *shard) {
		sh.mu.Lock()
		sh.byKey = x
		sh.mu.Unlock()
		sh.mu.RLock()
		defer sh.mu.RUnlock()
		added := int64(0)
		sh.eachKey(func(_ cluster.Slot, key []byte) {
			x.grow(x.tree.Add(key))
			added++
		}, func() bool {
			sh.mu.RUnlock()
			x.done.Add(added)
			added = 0
			sh.mu.RLock()
			return !e.closed.Load()
		})
	})
	if b := e.cfg.budget; b.Caches() {
		b.Holds(e.held.Load())
	}
}

// sweepStep is how many keys of the index a sweep reads at a time.
const sweepStep = 256

// sweep removes the keys that some shards no longer have. It reads the whole index, because to keep
// the old tables for this would take their memory. It gives way when the index lacks keys again.
func (x *keyIndex) sweep(shards *shardSet) {
	var from, arena []byte
	var suspects [][]byte
	for more := true; more && !x.e.closed.Load(); {
		if !x.ready.Load() {
			x.putOff(shards)
			return
		}
		read, start := 0, from
		more = false
		arena = arena[:0]
		suspects = suspects[:0]
		x.tree.Ascend(start, nil, func(key []byte) bool {
			read++
			if read > sweepStep {
				more, from = true, append([]byte(nil), key...)
			} else if shards[cluster.KeySlot(key).Shard()] {
				arena = append(arena, key...)
				suspects = append(suspects, arena[len(arena)-len(key):])
			}
			return !more
		})
		for _, key := range suspects {
			x.removeIfGone(key)
		}
	}
	x.e.squeezed.Store(0)
}

func (x *keyIndex) putOff(stale *shardSet) {
	x.e.keys.mu.Lock()
	defer x.e.keys.mu.Unlock()
	for i := range stale {
		x.stale[i] = x.stale[i] || stale[i]
	}
}

func (x *keyIndex) removeIfGone(key []byte) {
	sh := x.e.shard(cluster.KeySlot(key))
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	if raw, ok := sh.get(sh.hash(key), key); !ok || !visible(raw) {
		x.grow(x.tree.Remove(key))
	}
}

// keyStep is how many keys eachKey passes between two pauses.
const keyStep = 64

// eachKey calls f with the keys of the entries that users see. After every few keys it calls pause,
// in which the caller releases the shard's lock for a moment. A key that stays meanwhile comes at
// least once. eachKey gives up and returns false if pause does.
func (t *table) eachKey(f func(cluster.Slot, []byte), pause func() bool) bool {
	// Refs move during a pause, but their tags stay. So a segment is noted by its tags.
	tags := make([]uint32, 0, maxSegment)
	for next := uint32(0); next < 1<<tagBits; {
		tags = tags[:0]
		for _, at := range t.index.refs(next) {
			if at != 0 {
				tags = append(tags, at.tag())
			}
		}
		next = t.index.next(next)
		for rest := tags; ; rest = rest[keyStep:] {
			t.keysOfTags(rest[:min(keyStep, len(rest))], f)
			if !pause() {
				return false
			}
			if len(rest) <= keyStep {
				break
			}
		}
	}
	return true
}

// keysOfTags calls f with the visible keys that have one of the tags. It finds all records first,
// so that the processor waits for their memory together.
func (t *table) keysOfTags(tags []uint32, f func(cluster.Slot, []byte)) {
	raws := make([][]byte, 0, keyStep)
	for _, tag := range tags {
		refs := t.index.refs(tag)
		mask := uint32(len(refs) - 1)
		for i := tag & mask; len(refs) > 0 && refs[i] != 0; i = (i + 1) & mask {
			if refs[i].tag() == tag {
				raws = append(raws, t.at(refs[i]))
			}
		}
	}
	shown := raws[:0]
	for _, raw := range raws {
		if visible(raw) {
			shown = append(shown, raw)
		}
	}
	for _, raw := range shown {
		f(record.HeadOf(raw).Slot(), record.KeyOf(raw))
	}
}
