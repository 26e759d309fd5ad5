package scan

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// Store is what a scan reads of an engine.
type Store interface {
	storage.Queries
	storage.KeyIndex
	Kind() cluster.StoreKind
	Count(cluster.Slot) int
	Stats() storage.Stats
}

// maxSkipped ends a page that has passed this many keys without showing them. A split can leave
// millions behind, and one request must not take long.
const maxSkipped = 4096

// filling is a page that is being filled.
type filling struct {
	store   Store
	left    storage.Query // its Limit and Bytes are what is left
	entries []storage.Entry
	skipped int
}

func (f *filling) full() bool {
	return f.left.Limit <= 0 || f.left.Bytes <= 0 || f.skipped >= maxSkipped
}

func (f *filling) add(entries []storage.Entry) {
	f.left.Limit -= len(entries)
	for i := range entries {
		f.left.Bytes -= len(entries[i].Key) + len(entries[i].Value)
	}
	if f.entries == nil {
		f.entries = entries
	} else {
		f.entries = append(f.entries, entries...)
	}
}

// lookUp adds the entries of keys until the page is full. It returns how many keys it has passed.
func (f *filling) lookUp(keys []storage.Key) (passed int, err error) {
	for passed < len(keys) && !f.full() {
		next := keys[passed:]
		next = next[:min(len(next), f.left.Limit)]
		entries, read, err := f.entriesOf(next)
		if err != nil {
			return 0, err
		}
		f.add(entries)
		f.skipped += read - len(entries)
		passed += read
	}
	return passed, nil
}

func (f *filling) entriesOf(keys []storage.Key) (_ []storage.Entry, read int, _ error) {
	if !f.left.Candidates {
		return f.store.Lookup(keys, f.left.KeysOnly, f.left.Bytes)
	}
	entries := make([]storage.Entry, len(keys))
	for i := range keys {
		entries[i].Key = keys[i].Key
	}
	return entries, len(keys), nil
}

// keyList holds copies of keys, many in one allocation.
type keyList struct {
	keys  []storage.Key
	bytes int
	arena []byte
}

func (l *keyList) add(slot cluster.Slot, key []byte) {
	if l.keys == nil {
		l.keys = make([]storage.Key, 0, 16)
	}
	if len(key) > cap(l.arena)-len(l.arena) {
		l.arena = make([]byte, 0, max(256, len(key), min(l.bytes, 64<<10)))
	}
	from, to := len(l.arena), len(l.arena)+len(key)
	l.arena = append(l.arena, key...)
	l.keys = append(l.keys, storage.Key{Slot: slot, Key: l.arena[from:to:to]})
	l.bytes += len(key)
}
