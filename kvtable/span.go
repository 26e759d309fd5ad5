package kvtable

import (
	"encoding/base64"
	"fmt"
	"iter"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/keypart"
	"github.com/hessonite/kv/internal/tableformat"
)

// span is the range of places that a query selects: IDs in a table, and key and ID in an index.
// They are as they stand in the store, so in a partitioned table they have their hash tag.
type span struct {
	prefix, from, to string // to is exclusive; "" is no bound
	reverse          bool
	// ends makes a walk stop at the last place that there is when it begins.
	ends bool
}

// maxCursor is the length of the longest Next: a key and an ID, and the escapes in a hash tag.
const maxCursor = 5 * MaxKeySize

// spanOf returns what a query selects, after it has checked the types of its bounds.
func (t *Table[T]) spanOf(from keyed, r kv.Reader, q Query) (span, error) {
	s, err := q.span(t.keys)
	if err == nil {
		err = t.checkBounds(from, r, q)
	}
	return s, err
}

func (q Query) span(l tableformat.Layout) (span, error) {
	for _, k := range []Key{q.Prefix, q.From, q.To, q.Since, q.Until} {
		if k == absent {
			return span{}, fmt.Errorf("%w: a key of the query has a nil pointer", kv.ErrInvalid)
		} else if max(len(k.text), len(q.StartsWith)) > MaxKeySize || len(q.After) > maxCursor {
			return span{}, fmt.Errorf("%w: a key of the query has more than %d bytes",
				kv.ErrTooLarge, MaxKeySize)
		}
	}
	s := span{prefix: l.Stored(q.Prefix.text + keypart.Beginning(q.StartsWith)),
		from: l.Stored(q.From.text), to: l.Stored(q.To.text), reverse: q.Reverse}
	if !q.Since.IsZero() {
		s = s.notBelow(l.Stored(q.Prefix.text + q.Since.text))
	}
	if !q.Until.IsZero() {
		s = s.below(l.Stored(q.Prefix.text + q.Until.text))
	}
	if q.Limit < 0 {
		return s, fmt.Errorf("%w: Query.Limit is negative", kv.ErrInvalid)
	} else if q.After == "" {
		return s, nil
	}
	after, err := base64.RawURLEncoding.DecodeString(q.After)
	if err != nil || len(after) == 0 {
		return s, fmt.Errorf("%w: Query.After is not the Next of a page", kv.ErrInvalid)
	}
	return s.after(string(after)), nil
}

func (s span) notBelow(place string) span {
	s.from = max(s.from, place)
	return s
}

func (s span) below(place string) span {
	if s.to == "" || place < s.to {
		s.to = place
	}
	return s
}

func (s span) backwards() span {
	s.reverse = !s.reverse
	return s
}

// after returns what is left of the span behind a place.
func (s span) after(place string) span {
	if s.reverse {
		return s.below(place)
	}
	return s.notBelow(place + "\x00")
}

// cutBehind divides the span behind all places of one key in a sum. They begin with place, and go
// on in ASCII.
func (s span) cutBehind(place string) (before, behind span) {
	if s.reverse {
		return s.notBelow(place), s.below(place)
	}
	return s.below(place + "\xff"), s.notBelow(place + "\xff")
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

// first returns the first place in the span for which the store has a key behind base, or "".
func (s span) first(r kv.Reader, base string) (string, error) {
	for it, err := range s.scan(r, base, kv.KeysOnly(), kv.Limit(1)) {
		if err != nil {
			return "", err
		}
		return string(it.Key[len(base):]), nil
	}
	return "", nil
}

// ending returns the span up to the last key that there is now, if it is one that ends.
func (s span) ending(r kv.Reader, base string) (span, error) {
	if !s.ends {
		return s, nil
	}
	last, err := s.backwards().first(r, base)
	switch {
	case last == "":
		s.from, s.to = "\x00", "\x00" // nothing
	case s.reverse:
		s = s.notBelow(last)
	default:
		s = s.below(last + "\x00")
	}
	return s, err
}
