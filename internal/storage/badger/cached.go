package badger

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/badger/cache"
	"github.com/hessonite/kv/internal/storage/badger/layout"
	"github.com/hessonite/kv/internal/storage/badger/queue"
)

// This file connects the engine with its cache of entries.

// view returns the cache as it is now. It knows nothing if c is no longer the base.
func (e *Engine) view(c *content) cache.View {
	v := e.entries.View()
	if e.cur.Load() != c {
		v.Close()
		return cache.View{}
	}
	return v
}

// publish gives a committed run to the cache. show gives it to all other readers.
func (e *Engine) publish(run []*queue.Entry, show func()) {
	e.entries.Publish(func(yield func(*layout.Change) bool) {
		for _, entry := range run {
			for i := range entry.Changes {
				yield(&entry.Changes[i])
			}
		}
	}, show)
}

// getCached is Get for a key that the cache knows. Otherwise known is cache.Nothing.
func (e *Engine) getCached(
	c *content, slot cluster.Slot, key, dst []byte,
) (out storage.Entry, known cache.Detail, _ cache.Stamp) {
	v := e.view(c)
	defer v.Close()
	if out, known = v.Get(slot, key, cache.Value); known == cache.Value {
		out.Key, out.Value = nil, copyInto(dst, out.Value)
	}
	return out, known, v.Stamp
}

// getStored reads a key from the database, and offers it to the cache. full is the key with its
// slot.
func (c *content) getStored(
	stamp cache.Stamp, full, key, dst []byte,
) (storage.Entry, layout.State, error) {
	out, state, err := c.get(full, dst)
	if err == nil && state.Kind != layout.KindTombstone && stamp.Admits() {
		k := storage.Key{Slot: layout.SlotOf(full), Key: key}
		stamp.Add(foundOf(k, out, state.Kind, cache.Value))
	}
	return out, state, err
}

// foundOf describes what the database has for a key that holds no tombstone.
func foundOf(k storage.Key, en storage.Entry, kind layout.Kind, d cache.Detail) cache.Found {
	en.Key = k.Key
	if kind == layout.KindNone {
		d = cache.Absent
	}
	return cache.Found{Slot: k.Slot, Entry: en, Detail: d}
}

// isAbsent reports whether the state cache knows that the database has nothing under a key.
func (e *Engine) isAbsent(full []byte) bool {
	return !isSwept(full) && e.known.Peek(full).Kind == layout.KindNone
}

// own replaces the keys and values of entries by copies, which share one allocation.
func own(entries []storage.Entry) {
	size := 0
	for i := range entries {
		size += len(entries[i].Key) + len(entries[i].Value)
	}
	buf := make([]byte, 0, size)
	clone := func(b []byte) []byte {
		if b == nil {
			return nil
		}
		buf = append(buf, b...)
		return buf[len(buf)-len(b) : len(buf) : len(buf)]
	}
	for i := range entries {
		entries[i].Key, entries[i].Value = clone(entries[i].Key), clone(entries[i].Value)
	}
}

// copyInto returns a copy of a value, in dst if that is large enough. It never returns nil.
func copyInto(dst, value []byte) []byte {
	if dst == nil || cap(dst) < len(value) {
		dst = make([]byte, len(value))
	}
	return append(dst[:0], value...)
}
