package kvtable

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"

	"github.com/hessonite/kv"
)

// maxMarks is how many marked records a query reads before it gives up with ErrBuilding.
const maxMarks = 500

// Get returns the record with exactly this key, or kv.ErrNotFound. Of several, it returns the one
// with the lowest ID.
func (x *Index[T]) Get(r kv.Reader, key Key) (v T, _ error) {
	t := x.table
	if key.IsZero() || len(key.text) > MaxKeySize {
		return v, kv.ErrNotFound
	}
	if x.unique {
		claim, s, err := t.withSchema(r, t.keys.claim(x.name, key))
		if err != nil {
			return v, err
		} else if stored := s.named(x.name); stored.Claimed && stored.kept() {
			return x.holder(r, claim, stored.Number, key)
		}
	}
	for h, err := range x.walk(r, span{prefix: place(key, Key{})}, 1) {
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
		} else if rec.in(number).has(key) {
			return x.table.decode(rec)
		}
	}
	return v, kv.ErrNotFound
}

// List returns a page of the records, in the order of their keys. It reads only that page, however
// large the table is. In a transaction it takes two or three of the 64 scans.
func (x *Index[T]) List(r kv.Reader, q Query) (Page[T], error) { return x.table.page(x, r, q) }

// All yields the records in the order of their keys. An error is the last thing that it yields.
func (x *Index[T]) All(r kv.Reader, q Query) iter.Seq2[T, error] { return x.table.all(x, r, q) }

// Count returns how many records All would yield. It reads them all, but decodes none.
func (x *Index[T]) Count(r kv.Reader, q Query) (count int, _ error) {
	for _, err := range hits(x, r, q) {
		if err != nil {
			return 0, err
		}
		count++
	}
	return count, nil
}

func (x *Index[T]) notBuilt() error {
	return fmt.Errorf("%w: index %q of table %q waits for Prepare, or was dropped",
		ErrBuilding, x.name, x.table.name)
}

func (x *Index[T]) walk(r kv.Reader, s span, want int) iter.Seq2[hit, error] {
	return func(yield func(hit, error) bool) {
		w := walker[T]{Index: x, r: r, span: s, yield: func(h hit, _ error) bool {
			if len(h.place)-len(place(Key{}, h.id)) > MaxKeySize { // only a marked record has that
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
	if err := w.readMarks(); err != nil {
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
	// DropIndex may have deleted the entries during the walk.
	built, err := w.r.Get(w.table.keys.built(w.name))
	if errors.Is(err, kv.ErrNotFound) || err == nil && string(built) != strconv.Itoa(w.number) {
		return w.notBuilt()
	}
	return err
}

func (w *walker[T]) readMarks() error {
	t := w.table
	base := t.keys.marks(w.name)
	var ids []Key
	for it, err := range w.r.Scan([]byte(base), kv.Limit(maxMarks+2)) {
		if err != nil {
			return err
		} else if len(it.Key) == len(base) {
			w.number, _ = strconv.Atoi(string(it.Value))
		} else {
			ids = append(ids, Key{string(it.Key[len(base):])})
		}
	}
	if w.number == 0 {
		return w.notBuilt()
	} else if len(ids) > maxMarks {
		return fmt.Errorf("%w: programs without index %q have written more than %d records of "+
			"table %q; if that lasts, Check names those that this program cannot index",
			ErrBuilding, w.name, maxMarks, t.name)
	}
	records, err := t.readMany(w.r, ids)
	if err != nil {
		return err
	}
	for _, rec := range records {
		for _, key := range w.presentKeys(rec, w.number) {
			if at := place(key, rec.id); w.span.has(at) {
				w.marked = append(w.marked, hit{at, rec})
			}
		}
	}
	slices.SortFunc(w.marked, func(a, b hit) int { return w.span.compare(a.place, b.place) })
	return nil
}

// presentKeys returns the keys that a record has in the index. The record may be nil. One that this
// program cannot decode keeps its earlier keys, so it fails only the queries that reach those.
func (x *Index[T]) presentKeys(rec *record, number int) []Key {
	in := rec.in(number)
	if in == nil {
		return nil
	} else if in.marked {
		if v, err := x.table.decode(rec); err == nil {
			return x.keysOf(v)
		}
	}
	return in.keys
}

// readEntries passes up to limit entries, and reports whether there were that many.
func (w *walker[T]) readEntries(limit int) (full bool, _ error) {
	base, count := w.table.keys.entries(w.name), 0
	var places []string
	for it, err := range w.span.scan(w.r, base, kv.KeysOnly(), kv.Limit(limit)) {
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

// pass reads the records of some entries, and yields those that still have the entry's key.
func (w *walker[T]) pass(places []string) error {
	ids := make([]Key, len(places))
	for i, at := range places {
		_, ids[i] = parsePlace(at)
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
		if key, _ := parsePlace(at); !w.done && !shown && slices.Contains(keys, key) {
			w.done = !w.yield(hit{at, records[i]}, nil)
		}
		if w.span = w.span.after(at); w.done {
			break
		}
	}
	return nil
}
