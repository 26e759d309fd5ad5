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
	p := keyPager{filling: filling{store: s, left: q.Query}, slots: q.Slots}
	// In memory a lookup costs less than a slot in order. Candidates need no lookup.
	p.direct = s.Kind() == cluster.DiskStore && !q.Candidates
	p.within = p.partitionAtStart()
	for !p.left.IsEmpty() {
		if p.within != nil {
			if cursor, err := p.restOfPartition(); err != nil || cursor != nil {
				return KeyPage{p.entries, bytes.Clone(cursor)}, err
			}
			continue
		}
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
		if n < len(keys) { // the page is full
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
	slots  cluster.SlotSet
	direct bool // it reads large partitions from their slots
	// within is the prefix up to a {tag} whose keys come next, if it reads those so.
	within []byte
}

// partitionAtStart returns the partition in which the page before this one has ended, or nil.
func (p *keyPager) partitionAtStart() []byte {
	start := p.left.From
	if p.left.Reverse {
		start = p.left.To
	}
	// A key that ends with its tag, as that of a job does, is mostly alone in its partition.
	part := storage.ThroughTag(start)
	if !p.direct || len(bytes.TrimSuffix(start, []byte{0})) == len(part) {
		return nil
	}
	return part
}

// restOfPartition adds the keys that are left within a partition. They lie together in one slot, so
// they need no lookups. It returns the last one if the page has become full.
func (p *keyPager) restOfPartition() (cursor []byte, err error) {
	q, part := p.left, storage.PrefixRange(p.within)
	q.Range = part.Between(q.From, q.To)
	if slot := cluster.KeySlot(p.within); p.slots.Has(slot) {
		entries, more, err := p.store.Select(slot, q)
		if err != nil {
			return nil, err
		}
		p.add(entries)
		if more {
			return entries[len(entries)-1].Key, nil
		}
	}
	p.within = nil
	if q.Reverse {
		p.left.Range = p.left.Between(nil, part.From)
	} else {
		p.left.Range = p.left.Between(part.To, nil)
	}
	return nil, nil
}

// fromIndex returns as many of the next keys as fit into the page. cursor is the last key that
// it has passed, or nil if there are no more. It stops early after the first key of a large
// partition, and then sets within.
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
		if first := len(l.keys) - tagKeys; p.direct && first >= 0 {
			if p.within = sharedPartition(l.keys[first], l.keys[len(l.keys)-1]); p.within != nil {
				l.keys = l.keys[:first+1]
				cursor = l.keys[first].Key
				return false
			}
		}
		if len(l.keys) >= p.left.Limit || l.bytes >= p.left.Bytes || p.skipped >= maxSkipped {
			cursor = bytes.Clone(key)
		}
		return cursor == nil
	})
	return l.keys, cursor, err
}

// sharedPartition returns the prefix up to a {tag} that two keys share, or nil.
func sharedPartition(a, b storage.Key) []byte {
	if a.Slot != b.Slot {
		return nil
	}
	if part := storage.ThroughTag(a.Key); bytes.HasPrefix(b.Key, part) {
		return part
	}
	return nil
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
