package kvtable

import (
	"fmt"
	"iter"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// Get returns the record with exactly this key, or kv.ErrNotFound. Of several, it returns the one
// with the lowest ID.
func (x *Index[T]) Get(r kv.Reader, key Key) (v T, _ error) {
	t := x.table
	if key.isNone() || len(key.text) > MaxKeySize {
		return v, kv.ErrNotFound
	}
	if x.unique {
		claim, s, err := t.withSchema(r, t.keys.Claim(x.name, key.text))
		if err != nil {
			return v, err
		} else if stored := s.Named(x.name); stored.Claimed && stored.Kept() {
			return x.holder(r, claim, stored.Number, key)
		}
	}
	for h, err := range x.walk(r, span{prefix: t.keys.Place(key.text, "")}, 1) {
		if err != nil {
			return v, err
		}
		return t.decode(h.record)
	}
	return v, kv.ErrNotFound
}

func (x *Index[T]) holder(r kv.Reader, claim kv.Item, number int, key Key) (v T, _ error) {
	if claim.Exists() {
		if rec, err := x.table.read(r, Key{string(claim.Value)}); err != nil {
			return v, err
		} else if rec.in(number).Has(key.text) {
			return x.table.decode(rec)
		}
	}
	return v, kv.ErrNotFound
}

// List returns a page of the records, in the order of their keys. It reads only that page, however
// large the table is. Without a Limit, a page ends after 100 records: follow Page.Next, or use All.
// In a transaction it takes up to three of the 64 scans.
func (x *Index[T]) List(r kv.Reader, q Query) (Page[T], error) { return x.table.page(x, r, q) }

// All yields the records in the order of their keys. An error is the last thing that it yields.
//
// Outside a transaction or snapshot, it stops at the last key that there was at its start. A record
// whose key moves ahead of the loop, but not beyond that one, comes again.
func (x *Index[T]) All(r kv.Reader, q Query) iter.Seq2[T, error] { return x.table.all(x, r, q) }

// Count returns how many records All would yield. It reads them all, but decodes none.
func (x *Index[T]) Count(r kv.Reader, q Query) (count int, _ error) {
	for _, err := range x.table.hits(x, r, q, false) {
		if err != nil {
			return 0, err
		}
		count++
	}
	return count, nil
}

func (x *Index[T]) types() *seenTypes { return &x.seen }

func (x *Index[T]) title() string {
	if x.sum {
		return fmt.Sprintf("sum %q of %s", x.name, x.table.title())
	}
	return fmt.Sprintf("index %q of %s", x.name, x.table.title())
}

func (x *Index[T]) first(r kv.Reader, s span) (place string, _ error) {
	w := walker[T]{Index: x, r: r, span: s, yield: func(h hit, _ error) bool {
		place = h.place
		return false
	}}
	err := w.run(1)
	return place, err
}

func (x *Index[T]) walk(r kv.Reader, s span, want int) iter.Seq2[hit, error] {
	return func(yield func(hit, error) bool) {
		w := walker[T]{Index: x, r: r, span: s, yield: func(h hit, _ error) bool {
			if key, _ := tableformat.ParsePlace(h.place); len(key) > MaxKeySize { // a marked record
				yield(hit{}, x.table.tooLarge(h.id, "bytes in an index key", MaxKeySize))
				return false
			}
			return yield(h, nil)
		}}
		if err := w.run(want); err != nil {
			yield(hit{}, err)
		}
	}
}

// walker merges the records that an index has entries for with those that are marked.
//
// Outside a transaction, records are marked and unmarked during a walk. None is missed by that: the
// marks are read first, a mark goes only after its record has entries, and marking deletes none.
type walker[T any] struct {
	*Index[T]
	r      kv.Reader
	span   span
	yield  func(hit, error) bool
	number int
	marked []hit // in the order of the span; those that are yet to come
	done   bool  // the caller has stopped
}

func (w *walker[T]) run(want int) error {
	err := w.findMarked()
	if err == nil {
		w.span, err = w.span.ending(w.r, w.table.keys.Entries(w.name))
	}
	if err != nil {
		return err
	}
	// Entries of expired records yield nothing. If the wanted number was too few for that reason, a
	// second scan goes on without a limit.
	full, err := w.readEntries(want)
	if full && err == nil && !w.done {
		_, err = w.readEntries(0)
	}
	for err == nil && !w.done && len(w.marked) > 0 {
		w.done, w.marked = !w.yield(w.marked[0], nil), w.marked[1:]
	}
	if err != nil || w.done {
		return err
	}
	return w.stillBuilt(w.r, w.span, w.number)
}

func (w *walker[T]) findMarked() error {
	number, records, err := w.readMarks(w.r, w.span)
	if w.number = number; err != nil {
		return err
	}
	for _, rec := range records {
		for _, key := range w.presentKeys(rec, w.number) {
			if at := w.table.keys.Place(key, rec.id.text); w.span.has(at) {
				w.marked = append(w.marked, hit{at, rec})
			}
		}
	}
	slices.SortFunc(w.marked, func(a, b hit) int { return w.span.compare(a.place, b.place) })
	return nil
}

// presentKeys returns the keys that a record has in the index. The record may be nil. One that this
// program cannot decode keeps its earlier keys, so it fails only the queries that reach those.
func (x *Index[T]) presentKeys(rec *record, number int) []string {
	in := rec.in(number)
	if in == nil {
		return nil
	} else if in.Marked {
		if v, err := x.table.decode(rec); err == nil {
			return x.keysOf(v)
		}
	}
	return in.Keys
}

// readEntries passes up to limit entries, and reports whether there were that many.
func (w *walker[T]) readEntries(limit int) (full bool, _ error) {
	base, count := w.table.keys.Entries(w.name), 0
	places := make([]string, 0, min(limit, readAtOnce))
	for it, err := range w.span.scan(w.r, base, candidates(), kv.Limit(limit)) {
		if err != nil {
			return false, err
		}
		if places, count = append(places, string(it.Key[len(base):])), count+1; len(places) ==
			readAtOnce {
			if err := w.pass(places); err != nil || w.done {
				return false, err
			}
			places = places[:0]
		}
	}
	return limit > 0 && count == limit, w.pass(places)
}

// candidates is KeysOnly for a scan that may also yield entries that are gone. That spares a disk
// the lookup of each.
func candidates() kv.ScanOption {
	return kv.KeysOnly().(interface{ Candidates() kv.ScanOption }).Candidates()
}

// pass reads the records of some entries, and yields those that still have the entry's key.
func (w *walker[T]) pass(places []string) error {
	ids := make([]Key, len(places))
	for i, at := range places {
		_, ids[i].text = tableformat.ParsePlace(at)
	}
	records, err := w.table.readMany(w.r, ids)
	if err != nil {
		return err
	}
	for i, at := range places {
		keys, shown := w.presentKeys(records[i], w.number), false
		for !w.done && len(w.marked) > 0 && w.span.compare(w.marked[0].place, at) <= 0 {
			shown = w.marked[0].place == at
			w.done, w.marked = !w.yield(w.marked[0], nil), w.marked[1:]
		}
		key, _ := tableformat.ParsePlace(at)
		if !w.done && !shown && slices.Contains(keys, key) {
			w.done = !w.yield(hit{at, records[i]}, nil)
		}
		if w.done {
			return nil
		}
	}
	if len(places) > 0 {
		w.span = w.span.after(places[len(places)-1])
	}
	return nil
}
