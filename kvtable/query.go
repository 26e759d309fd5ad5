package kvtable

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"iter"
	"strings"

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
}

// Page is a part of the result of a query.
type Page[T any] struct {
	Items []T    // never nil, so that JSON shows an empty list
	Next  string // for Query.After; empty on the last page; safe in a URL, and no secret
}

const defaultLimit = 100

// span is the range of places that a query selects: IDs in a table, and key and ID in an index.
type span struct {
	prefix, from, to string // to is exclusive; "" is no bound
	reverse          bool
}

func (q Query) span() (span, error) {
	s := span{q.Prefix.text, q.From.text, q.To.text, q.Reverse}
	if q.Limit < 0 {
		return s, fmt.Errorf("%w: Query.Limit is negative", kv.ErrInvalid)
	} else if max(len(s.prefix), len(s.from), len(s.to), len(q.After)/3) > MaxKeySize {
		return s, fmt.Errorf("%w: a key of the query has more than %d bytes",
			kv.ErrTooLarge, MaxKeySize)
	} else if q.After == "" {
		return s, nil
	}
	after, err := base64.RawURLEncoding.DecodeString(q.After)
	if err != nil || len(after) == 0 {
		return s, fmt.Errorf("%w: Query.After is not the Next of a page", kv.ErrInvalid)
	}
	return s.after(string(after)), nil
}

// after returns what is left of the span behind a place.
func (s span) after(place string) span {
	if !s.reverse {
		s.from = max(s.from, place+"\x00")
	} else if s.to == "" || place < s.to {
		s.to = place
	}
	return s
}

func (s span) has(place string) bool {
	return strings.HasPrefix(place, s.prefix) && s.from <= place && (s.to == "" || place < s.to)
}

// compare orders two places as the query yields them.
func (s span) compare(a, b string) int {
	if s.reverse {
		a, b = b, a
	}
	return strings.Compare(a, b)
}

// scan yields the keys of the store that are base and a place of the span.
func (s span) scan(r kv.Reader, base string, opts ...kv.ScanOption) iter.Seq2[kv.Item, error] {
	var to []byte
	if s.to != "" {
		if to = []byte(base + s.to); s.to <= s.from {
			return func(func(kv.Item, error) bool) {}
		}
	}
	if opts = append(opts, kv.Between([]byte(base+s.from), to)); s.reverse {
		opts = append(opts, kv.Reverse())
	}
	return r.Scan([]byte(base+s.prefix), opts...)
}

// hit is a record at one place of a result.
type hit struct {
	place string
	*record
}

// source is a table or an index. walk yields the hits in a span, in its order. The caller expects
// to stop after want of them; 0 means that it takes all.
type source interface {
	walk(r kv.Reader, s span, want int) iter.Seq2[hit, error]
}

// List returns a page of the records, in the order of their IDs. It reads only that page, however
// large the table is.
func (t *Table[T]) List(r kv.Reader, q Query) (Page[T], error) { return t.page(t, r, q) }

// All yields the records in the order of their IDs. An error is the last thing that it yields.
func (t *Table[T]) All(r kv.Reader, q Query) iter.Seq2[T, error] { return t.all(t, r, q) }

// Count returns how many records All would yield. It reads all their keys.
func (t *Table[T]) Count(r kv.Reader, q Query) (count int, _ error) {
	s, err := q.span()
	if err != nil {
		return 0, err
	}
	for _, err := range s.scan(r, t.keys.records(), kv.KeysOnly(), kv.Limit(q.Limit)) {
		if err != nil {
			return 0, err
		}
		count++
	}
	return count, nil
}

func (t *Table[T]) walk(r kv.Reader, s span, want int) iter.Seq2[hit, error] {
	return func(yield func(hit, error) bool) {
		for it, err := range s.scan(r, t.keys.records(), kv.Limit(want)) {
			var h hit
			if err == nil {
				h.record, err = t.keys.parse(it)
			}
			if err == nil {
				h.place = h.id.text
			}
			if !yield(h, err) || err != nil {
				return
			}
		}
	}
}

func (t *Table[T]) page(from source, r kv.Reader, q Query) (Page[T], error) {
	s, err := q.span()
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
		for h, err := range hits(from, r, q) {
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
func hits(from source, r kv.Reader, q Query) iter.Seq2[hit, error] {
	return func(yield func(hit, error) bool) {
		s, err := q.span()
		if err != nil {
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
