package scan

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/storage"
)

// KeyQuery asks for a page in key order, of the entries in some slots.
type KeyQuery struct {
	storage.Query
	Slots cluster.SlotSet
}

// KeyPage is the answer to a KeyQuery.
type KeyPage struct {
	Entries []storage.Entry
	// Cursor is the last key that the page has passed. It is nil if the range has no more.
	Cursor []byte
}

// ByKey reads a page in key order. The page may be empty and yet have a cursor.
func ByKey(ctx context.Context, s Store, q KeyQuery) (KeyPage, error) {
	p := keyPager{filling{store: s, left: q.Query}, q.Slots}
	for !p.left.IsEmpty() {
		keys, cursor, err := p.fromIndex(ctx)
		if errors.Is(err, storage.ErrNoIndex) {
			keys, cursor, err = p.fromSlots(ctx)
		}
		if err != nil {
			return KeyPage{}, err
		}
		skipped := p.skipped
		p.skipped = 0 // the keys are read, so they are looked up whatever was skipped
		n, err := p.lookUp(keys)
		if err != nil {
			return KeyPage{}, err
		}
		p.skipped += skipped
		if n < len(keys) {
			cursor = keys[n-1].Key
		}
		if cursor == nil || p.full() {
			// The caller may change the keys that it gets.
			return KeyPage{p.entries, bytes.Clone(cursor)}, nil
		}
		p.left.Range = p.left.After(cursor, p.left.Reverse)
	}
	return KeyPage{Entries: p.entries}, nil
}

// keyPager is a page in key order. Its left.Range is what it has not read yet.
type keyPager struct {
	filling
	slots cluster.SlotSet
}

// fromIndex returns as many of the next keys as fit into the page. cursor is the last key that
// it has passed, or nil if there are no more.
func (p *keyPager) fromIndex(ctx context.Context) (_ []storage.Key, cursor []byte, err error) {
	var l keyList
	if p.left.Limit <= smallLimit { // such a page is mostly full
		l.keys = make([]storage.Key, 0, p.left.Limit)
	}
	err = p.store.Keys(ctx, p.left.Range, p.left.Reverse, func(key []byte) bool {
		if slot := cluster.KeySlot(key); p.slots.Has(slot) {
			l.add(slot, key)
		} else {
			p.skipped++
		}
		if len(l.keys) >= p.left.Limit || l.bytes >= p.left.Bytes || p.skipped >= maxSkipped {
			cursor = bytes.Clone(key)
		}
		return cursor == nil
	})
	return l.keys, cursor, err
}

// fromSlots is fromIndex while a disk builds its index. It reads the first keys of every slot. Once
// it has enough, it asks the other slots only for keys that come before the last of these.
func (p *keyPager) fromSlots(ctx context.Context) (keys []storage.Key, cursor []byte, err error) {
	q, size := p.left, 0
	q.KeysOnly = true
	for slot := range p.slots.All() {
		if p.store.Count(slot) == 0 {
			continue
		}
		if err := ctx.Err(); err != nil {
			return nil, nil, err
		}
		entries, more, err := p.store.Select(slot, q)
		if err != nil {
			return nil, nil, err
		}
		for _, e := range entries {
			keys, size = append(keys, storage.Key{Slot: slot, Key: e.Key}), size+len(e.Key)
		}
		if more { // nothing is known of this slot beyond its last key
			q.Range = q.Through(entries[len(entries)-1].Key, q.Reverse)
		}
		if more || len(keys)/2 >= q.Limit || size/2 >= q.Bytes {
			keys, size = firstOf(keys, &q)
			cursor = keys[len(keys)-1].Key
			q.Range = q.Through(cursor, q.Reverse)
		}
	}
	if n := len(keys); n > 0 {
		if keys, _ = firstOf(keys, &q); len(keys) < n {
			cursor = keys[len(keys)-1].Key
		}
	}
	return keys, cursor, nil
}

// firstOf sorts keys, and returns the first ones of a query's range, up to its limits.
func firstOf(keys []storage.Key, q *storage.Query) (_ []storage.Key, size int) {
	slices.SortFunc(keys, func(a, b storage.Key) int { return compare(a.Key, b.Key, q.Reverse) })
	n := 0
	for ; n < len(keys) && n < q.Limit && size < q.Bytes && q.Has(keys[n].Key); n++ {
		size += len(keys[n].Key)
	}
	clear(keys[n:])
	return keys[:n], size
}

// compare compares two keys in a scan's direction.
func compare(a, b []byte, reverse bool) int {
	if reverse {
		return bytes.Compare(b, a)
	}
	return bytes.Compare(a, b)
}
