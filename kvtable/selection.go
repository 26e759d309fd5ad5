package kvtable

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"reflect"
	"slices"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// Selection is a table or an index that In or Where has narrowed. It holds no data, and is safe for
// concurrent use if its filters are.
type Selection[T any] struct{ core *selection }

// selection is a Selection without its type. It never changes.
type selection struct {
	table    *table
	from     source
	merges   bool // it comes from In
	prefixes []Key
	filters  []func(any) bool
}

// In selects the records whose IDs begin with one of the prefixes, as Index.In does for keys.
func (t *Table[T]) In(prefixes ...Key) Selection[T] {
	return Selection[T]{t.core.whole.in(prefixes)}
}

// In selects the records whose keys begin with one of the prefixes, and sorts them by the rest of
// their keys. With keys of K(author, time), that is a feed of several authors. It asks for all
// prefixes together. No prefix selects nothing.
//
// Since, Until and StartsWith of a query apply to that rest. A query fails with kv.ErrInvalid if it
// has Prefix, From or To, or if a prefix is the zero Key. A cursor stays good if the prefixes
// change. There may be up to MaxLimit of them. In a transaction, four count as one of the 64 scans.
func (x *Index[T]) In(prefixes ...Key) Selection[T] {
	return Selection[T]{x.core.whole.in(prefixes)}
}

func (sel *selection) in(prefixes []Key) *selection {
	next := *sel
	next.merges, next.prefixes = true, slices.Clone(prefixes)
	return &next
}

// Where selects the records for which keep returns true, as Selection.Where does.
func (t *Table[T]) Where(keep func(T) bool) Selection[T] {
	return Selection[T]{&t.core.whole}.Where(keep)
}

// Where selects the records for which keep returns true, as Selection.Where does.
func (x *Index[T]) Where(keep func(T) bool) Selection[T] {
	return Selection[T]{&x.core.whole}.Where(keep)
}

// Where selects the records for which keep returns true. A query reads and decodes each record in
// its range to find out, so narrow that range first. Limit and Skip count only what is kept.
// keep must have no side effects, because a page may be read twice.
func (sel Selection[T]) Where(keep func(T) bool) Selection[T] {
	return Selection[T]{sel.core.where(func(v any) bool { return keep(*v.(*T)) })}
}

func (sel *selection) where(keep func(any) bool) *selection {
	next := *sel
	next.filters = append(slices.Clip(sel.filters), keep)
	return &next
}

// List returns a page of the records. After Where, it looks at up to ten times Limit records, but
// at least 1,000 and at most 20,000. So a page may be short or empty, and still have a Next. That is
// encrypted if the page ends at a record which a filter has refused.
func (sel Selection[T]) List(r kv.Reader, q Query) (Page[T], error) {
	return listOf[T](sel.core, r, &q)
}

func listOf[T any](sel *selection, r kv.Reader, q *Query) (Page[T], error) {
	var items []T
	next, err := sel.list(r, q, &items)
	return Page[T]{items, next}, err
}

// list stores the values of a page in a *[]T, and returns its Next.
func (sel *selection) list(r kv.Reader, q *Query, into any) (next string, err error) {
	items := reflect.ValueOf(into).Elem()
	if sel == &sel.table.whole && q.Limit < scanPage && q.Skip == 0 { // it takes one request anyway
		next, err = sel.readPage(r, *q, items)
	} else {
		query := *q
		next, err = inOneRequest(r,
			func(r kv.Reader) (string, error) { return sel.readPage(r, query, items) })
	}
	if err != nil {
		items.SetZero()
		return "", err
	}
	return next, nil
}

func (sel *selection) readPage(r kv.Reader, q Query, items reflect.Value) (next string, _ error) {
	s, err := sel.span(r, q)
	if err != nil {
		return "", err
	} else if q.Limit > MaxLimit {
		return "", fmt.Errorf("%w: Query.Limit is above %d", kv.ErrTooLarge, MaxLimit)
	}
	limit, last := cmp.Or(q.Limit, defaultLimit), ""
	refused := false // a filter has refused the record at last
	items.SetZero()
	items.Grow(min(limit, firstItems))
	skip, left := s.skip, s.skip+limit // of the hits that the page may pass
	if sel.filters != nil {
		s.skip, left = 0, min(max(10*limit, 1000), 2*MaxLimit)
	}
	for h, err := range sel.walk(r, s, left+1) {
		count := items.Len()
		if err != nil {
			return "", err
		} else if count == limit || left == 0 {
			next = s.cursor(last, skip)
			break
		}
		toSkip := skip
		items.Grow(1)
		items.SetLen(count + 1)
		kept, err := sel.take(h, &skip, items.Index(count).Addr().Interface())
		if err != nil {
			return "", err
		} else if !kept {
			items.Index(count).SetZero() // the caller gets the memory behind the items too
			items.SetLen(count)
		}
		last, refused = h.place, !kept && skip == toSkip
		left--
	}
	if next != "" && refused {
		return encryptCursor(r, sel.table.keys, next)
	}
	return next, nil
}

// All yields the records. An error is the last thing that it yields. Outside a transaction or
// snapshot, it stops at the last key that there was at its start.
func (sel Selection[T]) All(r kv.Reader, q Query) iter.Seq2[T, error] {
	return allOf[T](sel.core, r, &q)
}

func allOf[T any](sel *selection, r kv.Reader, q *Query) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		var v T
		sel.all(r, q, &v, func(err error) bool { return yield(v, err) })
	}
}

// all calls yield when it has decoded a value into v, or has failed.
func (sel *selection) all(r kv.Reader, q *Query, v any, yield func(error) bool) {
	// The caller may write records ahead of the loop. A transaction's scan does not show those.
	_, inTx := r.(transaction)
	if err := sel.each(r, *q, !inTx, v, func() bool { return yield(nil) }); err != nil {
		setZero(v)
		yield(err)
	}
}

// each decodes one value after the other into v, as long as more returns true.
func (sel *selection) each(r kv.Reader, q Query, ends bool, v any, more func() bool) error {
	s, err := sel.span(r, q)
	if err != nil {
		return err
	}
	s.ends = ends
	skip := s.skip
	want := s.wanted(q.Limit)
	count := 0
	if sel.filters != nil {
		s.skip, want = 0, 0
	}
	for h, err := range sel.walk(r, s, want) {
		var kept bool
		if err == nil {
			kept, err = sel.take(h, &skip, v)
		}
		if err != nil {
			return err
		} else if !kept {
			continue
		}
		count++
		if !more() || count == q.Limit {
			break
		}
	}
	return nil
}

// Count returns how many records All would yield. Without Where, it reads only their keys.
func (sel Selection[T]) Count(r kv.Reader, q Query) (count int, _ error) {
	return sel.core.count(r, &q)
}

func (sel *selection) count(r kv.Reader, q *Query) (count int, _ error) {
	if sel.filters != nil {
		err := sel.each(r, *q, false, sel.table.newValue(), func() bool {
			count++
			return true
		})
		if err != nil {
			return 0, err
		}
		return count, nil
	}
	s, err := sel.span(r, *q)
	if err != nil {
		return 0, err
	}
	skip, want := s.skip, s.wanted(q.Limit)
	if t := sel.table; sel.from == source(t) && !sel.merges && !s.isEmpty() {
		base := t.keys.Records()
		if count, can, err := doorOf(r).Count([]byte(base+s.prefix),
			s.options(base, kv.Limit(want))); can {
			return max(count-skip, 0), err
		}
	}
	s.skip = math.MaxInt
	for _, err := range sel.walk(r, s, want) {
		count++
		if err != nil {
			return 0, err
		} else if count == want {
			break
		}
	}
	return max(count-skip, 0), nil
}

// take decodes a hit into v. It is kept unless a filter refuses it, or it is one of those to skip.
func (sel *selection) take(h hit, skip *int, v any) (kept bool, _ error) {
	if sel.filters != nil || *skip == 0 {
		if err := sel.table.decodeInto(v, h.record); err != nil {
			return false, err
		}
	}
	for _, keep := range sel.filters {
		if !keep(v) {
			return false, nil
		}
	}
	if *skip > 0 {
		*skip--
		return false, nil
	}
	return true, nil
}

func (sel *selection) walk(r kv.Reader, s span, want int) iter.Seq2[hit, error] {
	if sel.merges && len(sel.prefixes) == 0 {
		return func(func(hit, error) bool) {}
	}
	return sel.from.walk(r, s, want)
}

// span returns what a query selects, after it has checked the types of its bounds.
func (sel *selection) span(r kv.Reader, q Query) (s span, err error) {
	q.After, err = decryptCursor(r, sel.table.keys, q.After)
	if err != nil {
		return s, err
	} else if sel.merges {
		s, err = sel.mergedSpan(r, q)
	} else {
		s, err = sel.table.spanOf(sel.from, r, q)
	}
	if err == nil && q.After != "" && s.skip > 0 && sel.filters == nil {
		err = errCursor // only a filter ends a page before it has skipped enough
	}
	return s, err
}

func (sel *selection) mergedSpan(r kv.Reader, q Query) (span, error) {
	if !K(q.Prefix, q.From, q.To).IsZero() {
		return span{}, fmt.Errorf("%w: after In, a query takes no Prefix, From or To; use Since "+
			"and Until", kv.ErrInvalid)
	} else if len(sel.prefixes) > MaxLimit {
		return span{}, fmt.Errorf("%w: In has more than %d prefixes", kv.ErrTooLarge, MaxLimit)
	}
	stored := make([]string, len(sel.prefixes))
	for i, prefix := range sel.prefixes {
		if prefix.isNone() {
			return span{}, fmt.Errorf("%w: a prefix of In is the zero Key, or has a nil pointer",
				kv.ErrInvalid)
		} else if prefix.isTooLong() {
			return span{}, fmt.Errorf("%w: a prefix of In has more than %d bytes",
				kv.ErrTooLarge, MaxKeySize)
		} else if !q.AnyType {
			if err := checkPrefixShape(sel.from, r, sel.table.keys, prefix); err != nil {
				return span{}, err
			}
		}
		stored[i] = sel.table.keys.Stored(prefix.text)
	}
	s, err := q.span(tableformat.Layout{}) // the rest of a key has no hash tag
	if s.among = newPrefixSet(stored); err != nil || s.among == nil {
		return s, err
	}
	return s, sel.table.checkRests(sel.from, r, q, s.among)
}
