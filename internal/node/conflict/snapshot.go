package conflict

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/tidwall/btree"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/scan"
	"github.com/hessonite/kv/internal/storage"
)

// A snapshot reads the store first, and its saved entries second. A writer saves before it
// applies. So whatever has changed in the store since the pin is among the saved entries.

// ErrSnapshotGone means that a primary no longer has a snapshot.
var ErrSnapshotGone = fmt.Errorf("%w: the snapshot has ended: the primary or its slots have "+
	"changed, or more than Options.SnapshotBytes were overwritten", kverr.ErrVersionGone)

// savedOverhead is about how many bytes a saved entry takes besides its key and value.
const savedOverhead = 96

// savedEntries are what keys held at the pin. A tombstone stands for a key that held nothing.
type savedEntries struct {
	tree  *btree.BTreeG[*storage.Entry]
	bytes int64
}

// Pin turns a cut into a snapshot, if no write has broken it. It may be called again.
func (t *Table) Pin(r *Run) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case r.mode == snapshot && !r.broken:
		return nil
	case r.broken || r.mode != Cut || len(r.entries) != 1 || r.entries[0].read != nil:
		return ErrBroken
	}
	r.mode = snapshot
	r.saved.tree = btree.NewBTreeGOptions(
		func(a, b *storage.Entry) bool { return bytes.Compare(a.Key, b.Key) < 0 },
		btree.Options{NoLocks: true})
	t.pinned = append(t.pinned, r)
	t.snapshots.Add(1)
	r.wake()
	return nil
}

// Log is what Save needs of a store.
type Log interface {
	Current(cluster.Slot, []byte) (storage.Entry, bool)
}

// Save saves what the keys of records hold, for the snapshots that need it. The caller holds the
// locks of their shards. It has passed Admit or Break, or resolves intents: then no snapshot of
// these keys can begin before it releases the locks.
func (t *Table) Save(recs []record.Record, store Log) {
	for i := 0; i < len(recs) && t.snapshots.Load() > 0; i++ {
		r := &recs[i]
		if record.Hidden(r.Slot, r.Key) || !t.wantsSaved(r.Key) {
			continue
		}
		old, ok := store.Current(r.Slot, r.Key) // it may read the disk, so not under t.mu
		old.Key, old.Value = bytes.Clone(r.Key), bytes.Clone(old.Value)
		old.Tombstone = old.Tombstone || !ok
		t.save(&old)
	}
}

func (t *Table) wantsSaved(key []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.pinned, func(r *Run) bool { return r.lacks(key) })
}

// lacks reports whether a key is of the snapshot, and has not been written since the pin.
func (r *Run) lacks(key []byte) bool {
	if !r.entries[0].span.Has(key) {
		return false
	}
	_, saved := r.saved.tree.Get(&storage.Entry{Key: key})
	return !saved
}

func (t *Table) save(e *storage.Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	size := int64(len(e.Key) + len(e.Value) + savedOverhead)
	for _, r := range t.pinned {
		if r.lacks(e.Key) {
			r.saved.tree.Set(e)
			r.saved.bytes += size
			t.saved += size
		}
	}
	for t.saved > t.o.SnapshotBytes {
		t.end(t.pinned[slices.IndexFunc(t.pinned, func(r *Run) bool { return r.saved.bytes > 0 })])
	}
}

// RestoreKeys replaces entries that were just read from the store by those of a snapshot.
func (t *Table) RestoreKeys(r *Run, keys []storage.Key, entries []storage.Entry) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.saved.tree == nil {
		return ErrSnapshotGone
	}
	for i, k := range keys {
		if old, ok := r.saved.tree.Get(&storage.Entry{Key: k.Key}); ok {
			entries[i] = copyOf(old)
		}
	}
	return nil
}

// RestorePage is RestoreKeys for a page. Saved entries bring back deleted keys, and hide new ones.
// The page may then be empty, and yet have a cursor.
func (t *Table) RestorePage(r *Run, q scan.KeyQuery, p scan.KeyPage) (scan.KeyPage, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r.saved.tree == nil {
		return p, ErrSnapshotGone
	}
	passed := q.Range
	if p.Cursor != nil {
		passed = q.Through(p.Cursor, q.Reverse)
	}
	m := merging{q: q, stored: p.Entries, page: scan.KeyPage{Cursor: p.Cursor}}
	r.saved.each(passed, q.Reverse, func(old *storage.Entry) bool {
		return !q.Slots.Has(cluster.KeySlot(old.Key)) || m.upTo(old.Key) && m.add(copyOf(old))
	})
	m.upTo(nil)
	return m.page, nil
}

// copyOf returns a saved entry for a reader, who may change it.
func copyOf(saved *storage.Entry) storage.Entry {
	e := *saved
	e.Key, e.Value = bytes.Clone(e.Key), bytes.Clone(e.Value)
	return e
}

// each calls f with the saved entries of a range in order, until f returns false.
func (s *savedEntries) each(r storage.Range, reverse bool, f func(*storage.Entry) bool) {
	visit := func(e *storage.Entry) bool {
		return bytes.Equal(e.Key, r.To) && reverse || r.Has(e.Key) && f(e)
	}
	switch {
	case !reverse:
		s.tree.Ascend(&storage.Entry{Key: r.From}, visit)
	case r.To == nil:
		s.tree.Reverse(visit)
	default:
		s.tree.Descend(&storage.Entry{Key: r.To}, visit)
	}
}

// merging is a page of a snapshot that is being filled.
type merging struct {
	q      scan.KeyQuery // its Limit and Bytes are what is left
	stored []storage.Entry
	page   scan.KeyPage
}

func (m *merging) full() bool { return m.q.Limit <= 0 || m.q.Bytes <= 0 }

// upTo adds the stored entries before a key, or all for nil, and drops that of the key itself. It
// reports whether the page has space for more.
func (m *merging) upTo(key []byte) bool {
	for ; len(m.stored) > 0 && !m.full(); m.stored = m.stored[1:] {
		order := bytes.Compare(m.stored[0].Key, key)
		if key != nil && order != 0 && order > 0 != m.q.Reverse {
			break
		}
		if order != 0 {
			m.add(m.stored[0])
		}
	}
	return !m.full()
}

// add adds an entry, and reports whether the page has space for more.
func (m *merging) add(e storage.Entry) bool {
	if e.Tombstone {
		return true
	}
	if m.q.KeysOnly {
		e.Value = nil
	}
	m.page.Entries = append(m.page.Entries, e)
	m.q.Limit, m.q.Bytes = m.q.Limit-1, m.q.Bytes-len(e.Key)-len(e.Value)
	if m.full() {
		m.page.Cursor = e.Key
	}
	return !m.full()
}
