package conflict

import (
	"bytes"
	"fmt"
	"iter"
	"slices"

	"github.com/tidwall/btree"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/record"
	"github.com/hessonite/kv/internal/storage"
)

// A snapshot reads the store first, and its saved entries second. A writer saves before it
// applies. So whatever has changed in the store since the pin is among the saved entries.

// ErrSnapshotGone means that a primary no longer has a snapshot.
var ErrSnapshotGone = fmt.Errorf("%w: the snapshot has ended: the primary or its slots have "+
	"changed, or the writes since need more than Options.SnapshotBytes", kverr.ErrVersionGone)

// A saved entry takes about savedOverhead bytes besides its key and value, and viewOverhead more
// for each further view that has it.
const (
	savedOverhead = 96
	viewOverhead  = 8
)

// savedEntry is what a key held before a write. A tombstone stands for a key that held nothing.
type savedEntry struct {
	storage.Entry
	views int // that have it
}

func (e *savedEntry) size() int64 { return int64(len(e.Key) + len(e.Value) + savedOverhead) }

func probe(key []byte) *savedEntry { return &savedEntry{Entry: storage.Entry{Key: key}} }

// view has what the keys of a prefix held at a pin. Snapshots share one if no write to the prefix
// has come between their pins.
type view struct {
	prefix string
	saved  *btree.BTreeG[*savedEntry]
	runs   map[*Run]bool
}

// pinned are the views of a table.
type pinned struct {
	all      []*view            // the oldest first
	byPrefix map[string][]*view // likewise
	lengths  []int              // of the prefixes, in ascending order
	bytes    int64              // of the saved entries
}

// Pin turns a cut into a snapshot, if no write has broken it. It may be called again.
func (t *Table) Pin(r *Run) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case r.mode == snapshot && !r.broken:
		return nil
	case r.broken || r.mode != Cut || len(r.entries) != 1 || r.entries[0].read != nil ||
		r.entries[0].span == nil:
		return ErrBroken
	}
	r.mode, r.view = snapshot, t.pinned.viewOf(string(r.entries[0].span.From))
	r.view.runs[r] = true
	t.snapshots.Add(1) // before the lock goes: a write must meet one of the two
	t.release(&r.holder)
	return nil
}

// viewOf returns a view of a prefix as it is now.
func (p *pinned) viewOf(prefix string) *view {
	list := p.byPrefix[prefix]
	if n := len(list); n > 0 && list[n-1].saved.Len() == 0 {
		return list[n-1]
	}
	v := &view{prefix: prefix, runs: map[*Run]bool{}, saved: btree.NewBTreeGOptions(
		func(a, b *savedEntry) bool { return bytes.Compare(a.Key, b.Key) < 0 },
		btree.Options{NoLocks: true})}
	if p.byPrefix == nil {
		p.byPrefix = map[string][]*view{}
	}
	p.all, p.byPrefix[prefix] = append(p.all, v), append(list, v)
	if i, known := slices.BinarySearch(p.lengths, len(prefix)); !known {
		p.lengths = slices.Insert(p.lengths, i, len(prefix))
	}
	return v
}

// unpin ends a snapshot, and its view if no other one has that.
func (t *Table) unpin(r *Run) {
	p, v := &t.pinned, r.view
	r.view = nil
	t.snapshots.Add(-1)
	delete(v.runs, r)
	if len(v.runs) > 0 {
		return
	}
	is := func(other *view) bool { return other == v }
	p.all = slices.DeleteFunc(p.all, is)
	p.byPrefix[v.prefix] = slices.DeleteFunc(p.byPrefix[v.prefix], is)
	if len(p.byPrefix[v.prefix]) == 0 {
		delete(p.byPrefix, v.prefix)
	}
	if !slices.ContainsFunc(p.all, func(o *view) bool { return len(o.prefix) == len(v.prefix) }) {
		p.lengths = slices.DeleteFunc(p.lengths, func(n int) bool { return n == len(v.prefix) })
	}
	if len(p.all) == 0 {
		p.bytes = 0
		return
	}
	v.saved.Scan(func(e *savedEntry) bool {
		e.views--
		if e.views == 0 {
			p.bytes -= e.size()
		} else {
			p.bytes -= viewOverhead
		}
		return true
	})
}

// lacking yields the views that have a key in their prefix, and have not saved it. Among those of
// one prefix, an older one has saved all that a younger one has.
func (p *pinned) lacking(key []byte) iter.Seq[*view] {
	return func(yield func(*view) bool) {
		for _, n := range p.lengths {
			if n > len(key) {
				return
			}
			for _, v := range slices.Backward(p.byPrefix[string(key[:n])]) {
				if _, saved := v.saved.Get(probe(key)); saved {
					break
				} else if !yield(v) {
					return
				}
			}
		}
	}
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
		t.save(&savedEntry{Entry: old})
	}
}

func (t *Table) wantsSaved(key []byte) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for range t.pinned.lacking(key) {
		return true
	}
	return false
}

// save adds an entry to the views that lack it. If that takes too much, the oldest ones end.
func (t *Table) save(e *savedEntry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := &t.pinned
	if e.Damaged { // these views can no longer say what the key held
		for _, v := range slices.Collect(p.lacking(e.Key)) {
			for r := range v.runs {
				t.end(r)
			}
		}
		return
	}
	for v := range p.lacking(e.Key) {
		v.saved.Set(e)
		e.views++
		if e.views == 1 {
			p.bytes += e.size()
		} else {
			p.bytes += viewOverhead
		}
	}
	for p.bytes > t.o.SnapshotBytes {
		oldest := slices.IndexFunc(p.all, func(v *view) bool { return v.saved.Len() > 0 })
		for r := range p.all[oldest].runs {
			t.end(r)
		}
	}
}
