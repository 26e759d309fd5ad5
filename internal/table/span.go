package table

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/table/bulkread"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/keypart"
)

// Span is the range of places that a query selects: IDs in a table, and key and ID in an index.
// They are as they stand in the store, so in a partitioned table they have their hash tag.
type Span struct {
	Prefix, From, To string // To is exclusive; "" is no bound
	Reverse          bool
	// Skip is how many hits a walk may yield without their records, at its beginning.
	Skip int
	// Among, if set, selects the places with these prefixes. They then sort by their ranks, and
	// Prefix, From and To apply to those.
	Among PrefixSet
}

// SpanOf returns what a query selects, after it has checked the types of its keys.
func (t *Table) SpanOf(from Keyed, r kv.Reader, q Query) (Span, error) {
	s, err := q.Span(t.Keys)
	if err != nil {
		return Span{}, err
	}
	if !q.AnyType {
		if err := CheckPrefixShape(from, r, t.Keys, q.Prefix); err != nil {
			return Span{}, err
		}
	}
	if err := t.checkBounds(from, r, q); err != nil {
		return Span{}, err
	}
	return s, nil
}

// Span returns what the query selects. It does not check the types of its keys.
func (q Query) Span(l format.Layout) (Span, error) {
	for _, k := range []Key{q.Prefix, q.From, q.To, q.Since, q.Until} {
		if k == AbsentKey {
			return Span{}, fmt.Errorf("%w: a key of the query has a nil pointer", kv.ErrInvalid)
		}
		if max(len(k.Text), len(q.StartsWith)) > MaxKeySize {
			return Span{}, fmt.Errorf("%w: a key of the query has more than %d bytes",
				kv.ErrTooLarge, MaxKeySize)
		}
	}
	if err := q.checkRange(l.Partitioned); err != nil {
		return Span{}, err
	}
	s := Span{
		Prefix:  l.Stored(q.Prefix.Text + keypart.Beginning(q.StartsWith)),
		From:    l.Stored(q.From.Text),
		To:      l.Stored(q.To.Text),
		Reverse: q.Reverse,
	}
	if !q.Since.IsZero() {
		s = s.NotBelow(l.Stored(q.Prefix.Text + q.Since.Text))
	}
	if !q.Until.IsZero() {
		s = s.Below(l.Stored(q.Prefix.Text + q.Until.Text))
	}
	after, skip, err := q.Start()
	if err != nil {
		return Span{}, err
	}
	s.Skip = skip
	if after != "" {
		s = s.After(after)
	}
	return s, nil
}

// checkRange refuses the bounds that select other keys than they seem to.
func (q Query) checkRange(partitioned bool) error {
	for _, bound := range []Key{q.From, q.To} {
		if !bound.IsZero() && !strings.HasPrefix(bound.Text, q.Prefix.Text) {
			return fmt.Errorf("%w: the bound %.200s lacks the Prefix %.200s; From and To are "+
				"whole keys, so give what follows Prefix as Since or Until",
				kv.ErrInvalid, bound.Quoted(), q.Prefix.Quoted())
		}
	}
	if bound, found := q.OpenBound(); found && partitioned {
		return fmt.Errorf("%w: the only bound, %.200s, lies within a partition, so the range "+
			"would run on through other partitions; give its first part as Prefix",
			kv.ErrInvalid, bound.Quoted())
	}
	return nil
}

// OpenBound returns a bound of several parts if neither a prefix nor a bound on the other side
// confines the range. The range then runs on through keys with other first parts.
func (q Query) OpenBound() (_ Key, found bool) {
	closed := q.From.Text+q.Since.Text != "" && q.To.Text+q.Until.Text != ""
	if closed || !q.Prefix.IsZero() {
		return Key{}, false
	}
	for _, bound := range []Key{q.From, q.To, q.Since, q.Until} {
		if len(keypart.Split(bound.Text)) > 1 {
			return bound, true
		}
	}
	return Key{}, false
}

// MaxSkip is more than any table has, and leaves room for a limit.
const MaxSkip = math.MaxInt / 4

// Wanted returns after how many hits a query with a limit ends. 0 means none.
func (s Span) Wanted(limit int) int {
	if limit == 0 {
		return 0
	}
	return s.Skip + min(limit, MaxSkip)
}

// Rank returns the text by which a place sorts.
func (s Span) Rank(place string) string {
	if s.Among == nil {
		return place
	}
	return rankIn(s.Among.Of(place), place)
}

// Home returns the beginning of some place of the span, which leads to its partition.
func (s Span) Home() string {
	if s.Among == nil {
		return s.Prefix
	}
	return s.Among[0]
}

// IsEmpty reports whether the bounds leave no room for a place.
func (s Span) IsEmpty() bool { return s.To != "" && s.To <= s.From }

// Nothing returns the span with bounds that select no place.
func (s Span) Nothing() Span {
	s.From, s.To = "\x00", "\x00"
	return s
}

// AsOneRange returns a span that has at most one prefix as a plain one.
func (s Span) AsOneRange() (_ Span, isOne bool) {
	if len(s.Among) == 1 {
		return s.Under(s.Among[0]), true
	}
	return s, s.Among == nil
}

// AsRange makes a Range read the places of a plain span, and returns it.
func (s Span) AsRange(of *bulkread.Range, base string) *bulkread.Range {
	of.Prefix = []byte(base + s.Prefix)
	of.Cut = len(base)
	of.Reverse = s.Reverse
	of.Ended = s.IsEmpty()
	if s.From != "" {
		of.From = []byte(base + s.From)
	}
	if s.To != "" {
		of.To = []byte(base + s.To)
	}
	return of
}

// NotBelow returns the part of the span from a place upwards.
func (s Span) NotBelow(place string) Span {
	s.From = max(s.From, place)
	return s
}

// Below returns the part of the span below a place.
func (s Span) Below(place string) Span {
	if s.To == "" || place < s.To {
		s.To = place
	}
	return s
}

// Backwards returns the span in the opposite order.
func (s Span) Backwards() Span {
	s.Reverse = !s.Reverse
	return s
}

// After returns what is left of the span behind a place.
func (s Span) After(place string) Span {
	place = s.Rank(place)
	if s.Reverse {
		return s.Below(place)
	}
	return s.NotBelow(place + "\x00")
}

// UpTo returns the span up to a place, which it includes.
func (s Span) UpTo(place string) Span {
	place = s.Rank(place)
	if s.Reverse {
		return s.NotBelow(place)
	}
	return s.Below(place + "\x00")
}

// CutBehind divides the span behind all places of one key in a sum. They begin with place, and go
// on in ASCII.
func (s Span) CutBehind(place string) (before, behind Span) {
	if s.Reverse {
		return s.NotBelow(place), s.Below(place)
	}
	return s.Below(place + "\xff"), s.NotBelow(place + "\xff")
}

// Has reports whether the span selects a place.
func (s Span) Has(place string) bool {
	if s.Among != nil && s.Among.Of(place) == "" {
		return false
	}
	place = s.Rank(place)
	return strings.HasPrefix(place, s.Prefix) && s.From <= place && (s.To == "" || place < s.To)
}

// Compare orders two places as the query yields them.
func (s Span) Compare(a, b string) int {
	if s.Reverse {
		a, b = b, a
	}
	return strings.Compare(s.Rank(a), s.Rank(b))
}

// Scan yields the keys of the store that are base and a place of the span, which has one prefix.
func (s Span) Scan(r kv.Reader, base string, opts ...kv.ScanOption) iter.Seq2[kv.Item, error] {
	if s.IsEmpty() {
		return func(func(kv.Item, error) bool) {}
	}
	return r.Scan([]byte(base+s.Prefix), s.options(base, opts...)...)
}

// options appends the span's bounds and direction to the options of a scan.
func (s Span) options(base string, opts ...kv.ScanOption) []kv.ScanOption {
	var to []byte
	if s.To != "" {
		to = []byte(base + s.To)
	}
	opts = append(opts, kv.Between([]byte(base+s.From), to))
	if s.Reverse {
		opts = append(opts, kv.Reverse())
	}
	return opts
}

// keys is Scan for any span, with an option that leaves out the values. The caller expects to stop
// after want keys; 0 means that it takes all. Some may turn out to have no record. If the wanted
// number was too few for that reason, a second scan goes on without a limit.
func (s Span) keys(
	r kv.Reader, base string, option kv.ScanOption, want int,
) iter.Seq2[kv.Item, error] {
	if s.Among != nil {
		return s.merged(r, base, option, want)
	}
	return func(yield func(kv.Item, error) bool) {
		count := 0
		var last []byte
		for it, err := range s.Scan(r, base, option, kv.Limit(want)) {
			count++
			last = it.Key
			if !yield(it, err) || err != nil {
				return
			}
		}
		if want > 0 && count == want {
			rest := s.After(string(last[len(base):]))
			rest.Scan(r, base, option)(yield)
		}
	}
}

// entry is a key of the store, without its base.
type entry struct {
	place string
	// expiring says that its record may be gone. An index entry outlives that by up to a minute.
	expiring bool
}

// IsExpiring reports whether an entry expires so soon that its record may be gone already.
func IsExpiring(r kv.Reader, it kv.Item) bool {
	return !it.ExpiresAt.IsZero() && it.ExpiresAt.Before(ExpiringBefore(r))
}

// ExpiringBefore returns the time before which an expiry counts for IsExpiring. It goes by the
// cluster's time, as the expiry does.
func ExpiringBefore(r kv.Reader) time.Time {
	now := time.Now()
	if n := DoorOf(r).Node(); n != nil {
		now = hook.NodeOf(n).Time().Latest()
	}
	return now.Add(2 * time.Minute)
}

// chunks yields what keys does, as many at a time as one request can read the records of. The next
// chunk replaces the last.
func (s Span) chunks(
	r kv.Reader, base string, option kv.ScanOption, want int,
) iter.Seq2[[]entry, error] {
	return func(yield func([]entry, error) bool) {
		chunk := make([]entry, 0, min(cmp.Or(want, ReadAtOnce), ReadAtOnce))
		count := 0
		for it, err := range s.keys(r, base, option, want) {
			if err != nil {
				yield(nil, err)
				return
			}
			chunk = append(chunk, entry{string(it.Key[len(base):]), IsExpiring(r, it)})
			count++
			if len(chunk) == ReadAtOnce || count == want {
				if !yield(chunk, nil) {
					return
				}
				chunk = chunk[:0]
			}
		}
		if len(chunk) > 0 {
			yield(chunk, nil)
		}
	}
}

// First returns the first place in the span for which the store has a key behind base, or "".
func (s Span) First(r kv.Reader, base string) (string, error) {
	for it, err := range s.keys(r, base, kv.KeysOnly(), 1) {
		if err != nil {
			return "", err
		}
		return string(it.Key[len(base):]), nil
	}
	return "", nil
}
