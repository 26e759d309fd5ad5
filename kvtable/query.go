package kvtable

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"iter"

	"github.com/hessonite/kv"
)

// Query selects records by their IDs, or by their keys in an index. The zero value selects all.
type Query struct {
	// Prefix selects the keys that begin with its parts. From and To select those with
	// From ≤ key < To. They are whole keys, so they repeat the parts of Prefix. The zero Key is no
	// bound.
	Prefix, From, To Key
	// Reverse begins with the greatest key. Records with equal index keys sort by their IDs.
	Reverse bool
	// Limit is the size of a page, up to MaxLimit. 0 means 100. For All, Count and DeleteAll it
	// limits the whole result, and 0 means no limit.
	Limit int
	// After is Next of the page before. It may come from outside: no text leads beyond what the
	// other fields select. One that no page has returned may fail with kv.ErrInvalid.
	After string
	// Since and Until are bounds for what follows Prefix. They select the keys with
	// Since ≤ rest < Until. The zero Key is no bound.
	Since, Until Key
	// StartsWith selects the keys in which the part that follows Prefix is a text that begins with
	// this. The empty text selects all.
	StartsWith string
	// AnyType says that the keys mix types in one part on purpose. Without it, a bound fails with
	// kv.ErrInvalid if one of its parts has another type than all keys have there, such as an
	// integer where they have a time or a float. So does the Prefix of DeleteAll.
	AnyType bool
}

// Page is a part of the result of a query.
type Page[T any] struct {
	Items []T    // never nil, so that JSON shows an empty list
	Next  string // for Query.After; empty on the last page; safe in a URL, and no secret
}

const defaultLimit = 100

// hit is a record at one place of a result.
type hit struct {
	place string
	*record
}

// keyed is a table, an index or a sum.
type keyed interface {
	// first returns the first place in a span, or "".
	first(r kv.Reader, s span) (string, error)
	types() *seenTypes
	title() string // for a message
}

// source is a table or an index. walk yields the hits in a span, in its order. The caller expects
// to stop after want of them; 0 means that it takes all.
type source interface {
	keyed
	walk(r kv.Reader, s span, want int) iter.Seq2[hit, error]
}

// transaction is a Reader that is a transaction or a snapshot.
type transaction interface{ Peek() kv.Reader }

func (t *Table[T]) types() *seenTypes { return &t.seen }
func (t *Table[T]) title() string     { return fmt.Sprintf("table %q", t.name) }

func (t *Table[T]) first(r kv.Reader, s span) (string, error) {
	return s.first(r, t.keys.Records())
}

// List returns a page of the records, in the order of their IDs. It reads only that page, however
// large the table is. Without a Limit, a page ends after 100 records: follow Page.Next, or use All.
func (t *Table[T]) List(r kv.Reader, q Query) (Page[T], error) { return t.page(t, r, q) }

// All yields the records in the order of their IDs. An error is the last thing that it yields.
// Outside a transaction or snapshot, it stops at the last ID that there was at its start.
func (t *Table[T]) All(r kv.Reader, q Query) iter.Seq2[T, error] { return t.all(t, r, q) }

// Count returns how many records All would yield. It reads all their keys.
func (t *Table[T]) Count(r kv.Reader, q Query) (count int, _ error) {
	s, err := t.spanOf(t, r, q)
	if err != nil {
		return 0, err
	}
	for _, err := range s.scan(r, t.keys.Records(), kv.KeysOnly(), kv.Limit(q.Limit)) {
		if err != nil {
			return 0, err
		}
		count++
	}
	return count, nil
}

func (t *Table[T]) walk(r kv.Reader, s span, want int) iter.Seq2[hit, error] {
	return func(yield func(hit, error) bool) {
		base := t.keys.Records()
		s, err := s.ending(r, base)
		if err != nil {
			yield(hit{}, err)
			return
		}
		for it, err := range s.scan(r, base, kv.Limit(want)) {
			var h hit
			if err == nil {
				h.record, err = t.parse(it)
			}
			if err == nil {
				h.place = string(it.Key[len(base):])
			}
			if !yield(h, err) || err != nil {
				return
			}
		}
	}
}

func (t *Table[T]) page(from source, r kv.Reader, q Query) (Page[T], error) {
	s, err := t.spanOf(from, r, q)
	if err != nil {
		return Page[T]{}, err
	} else if q.Limit > MaxLimit {
		return Page[T]{}, fmt.Errorf("%w: Query.Limit is above %d", kv.ErrTooLarge, MaxLimit)
	}
	limit, last := cmp.Or(q.Limit, defaultLimit), ""
	page := Page[T]{Items: make([]T, 0, min(limit, defaultLimit))}
	for h, err := range from.walk(r, s, limit+1) {
		if err != nil {
			return Page[T]{}, err
		} else if len(page.Items) == limit {
			page.Next = base64.RawURLEncoding.EncodeToString([]byte(last))
			break
		}
		v, err := t.decode(h.record)
		if err != nil {
			return Page[T]{}, err
		}
		page.Items, last = append(page.Items, v), h.place
	}
	return page, nil
}

func (t *Table[T]) all(from source, r kv.Reader, q Query) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		// The caller may write records ahead of the loop. A transaction's scan does not show those.
		_, inTx := r.(transaction)
		for h, err := range t.hits(from, r, q, !inTx) {
			var v T
			if err == nil {
				v, err = t.decode(h.record)
			}
			if !yield(v, err) || err != nil {
				return
			}
		}
	}
}

// hits yields the whole result of a query, up to its Limit.
func (t *Table[T]) hits(from source, r kv.Reader, q Query, ends bool) iter.Seq2[hit, error] {
	return func(yield func(hit, error) bool) {
		s, err := t.spanOf(from, r, q)
		if s.ends = ends; err != nil {
			yield(hit{}, err)
			return
		}
		count := 0
		for h, err := range from.walk(r, s, q.Limit) {
			if count++; !yield(h, err) || count == q.Limit {
				return
			}
		}
	}
}
