package kvtable

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

const (
	// fewEntries is up to how many entries the last of several words leads to the records.
	fewEntries = 100
	// Otherwise the rarest of the probedWords longest other words does, judged by probeSize entries.
	probedWords, probeSize = 3, 32
)

// Find returns a page of the records in a scope whose texts have all the words. The last word need
// only begin a word of the text, so Find suits a field in which somebody types. No word finds
// nothing. There is no ranking and no stemming.
//
// With several words, the records sort by their IDs. With one, they sort by their first word that
// begins with it, and then by their IDs. Each record comes once. As after Where, a page may be
// short or empty, and still have a Next.
//
// Find takes Limit, After and Reverse of the query, and fails with kv.ErrInvalid for its other
// fields. In a transaction it takes up to six of the 64 scans.
func (s *Search[T]) Find(r kv.Reader, scope Key, words string, q Query) (Page[T], error) {
	var items []T
	next, err := s.core.findPage(r, scope, words, &q, &items)
	return Page[T]{items, next}, err
}

// findPage stores the values of a page in a *[]T, and returns its Next.
func (s *search) findPage(
	r kv.Reader, scope Key, text string, q *Query, into any,
) (next string, _ error) {
	switch {
	case *q != Query{Limit: q.Limit, After: q.After, Reverse: q.Reverse}:
		return "", fmt.Errorf("%w: Find takes only Limit, After and Reverse of a Query", kv.ErrInvalid)
	case scope == absent:
		return "", fmt.Errorf("%w: the scope of a search has a nil pointer", kv.ErrInvalid)
	case scope.isTooLong():
		return "", fmt.Errorf("%w: the scope of a search has more than %d bytes",
			kv.ErrTooLarge, MaxKeySize)
	}
	f := &finding{search: s, scope: scope.text, want: cmp.Or(q.Limit, defaultLimit) + 1}
	if words := wordsOf(text); len(words) > 0 {
		f.beginning = words[len(words)-1]
		f.whole = words[:len(words)-1]
		slices.SortFunc(f.whole, func(a, b string) int {
			return cmp.Or(len(b)-len(a), strings.Compare(a, b))
		})
		f.whole = slices.Compact(f.whole)
	}
	next, err := (&selection{table: s.table, from: f, sifted: true}).list(r, q, into)
	if err == nil && reflect.ValueOf(into).Elem().Len() == 0 {
		if err := noteKey(s, Key{wordKey(f.scope, f.beginning)}, false); err != nil {
			return "", fmt.Errorf("kvtable: the keys of a search are its scope and a word: %w", err)
		}
	}
	return next, err
}

// finding is the source of one Find. It reads the records that have one of the words, and the long
// texts of the scope. It yields those that lack another word without their record.
//
// With several words, a place is what follows the key in an entry: a space and the ID. So each page
// may go by another word.
type finding struct {
	*search
	scope     string
	whole     []string // all words but the last, the longest first
	beginning string
	want      int
}

func (f *finding) walk(r kv.Reader, in span, _ int) iter.Seq2[hit, error] {
	return func(yield func(hit, error) bool) {
		var failed error
		give := func(number int, h hit, key string) bool {
			var matches bool
			if matches, failed = f.matches(number, h.record, key); !matches {
				h.record = nil
			}
			return failed == nil && yield(h, nil)
		}
		var err error
		if len(f.whole) > 0 {
			err = f.byIDs(r, in, give)
		} else if f.beginning != "" {
			err = f.byWords(r, in, give)
		}
		if err = cmp.Or(failed, err); err != nil {
			yield(hit{}, err)
		}
	}
}

// giveFunc takes a record with the number of the index. key is that of its entry, if the record may
// come by several.
type giveFunc func(number int, h hit, key string) (more bool)

// under narrows a span to the entries whose keys begin so, and those of the long texts.
func (f *finding) under(in span, beginning string) span {
	l := f.table.keys
	in.among = newPrefixSet([]string{l.Stored(beginning), l.Stored(wordKey(f.scope, ""))})
	return in
}

func (f *finding) byWords(r kv.Reader, in span, give giveFunc) error {
	w := walker{index: f.index, r: r, span: f.under(in, f.scope+f.beginning)}
	w.yield = func(h hit, _ error) bool {
		key, _ := tableformat.ParsePlace(h.place)
		return give(w.number, hit{w.span.rank(h.place), h.record}, key)
	}
	return w.run(f.want)
}

func (f *finding) byIDs(r kv.Reader, in span, give giveFunc) error {
	places, number, err := f.probe(r, f.under(span{}, f.scope+f.beginning), fewEntries+1)
	if err != nil {
		return err
	} else if len(places) <= fewEntries {
		return f.byPlaces(r, in, number, places, give)
	}
	if place, isBehind := strings.CutSuffix(in.from, "\x00"); isBehind {
		in.from = place + "\x01" // behind that ID under all prefixes
	}
	in = in.below("!") // an ID follows a space; any other rest belongs to a longer scope
	word, err := f.rarest(r, in)
	if err != nil {
		return err
	}
	last := ""
	in.sparing = true
	w := walker{index: f.index, r: r, span: f.under(in, wordKey(f.scope, word))}
	w.yield = func(h hit, _ error) bool {
		if h.ID == last { // it has just become a long text, or ceased to be one
			return true
		}
		last = h.ID
		return give(w.number, hit{" " + h.ID, h.record}, "")
	}
	return w.run(f.want)
}

// byPlaces gives the records at those of some places that lie in a span.
func (f *finding) byPlaces(r kv.Reader, in span, number int, places []string, give giveFunc) error {
	places = slices.DeleteFunc(places, func(place string) bool { return !in.has(place) })
	slices.SortFunc(places, in.compare)
	places = slices.Compact(places)
	ids := make([]Key, len(places))
	for i, place := range places {
		ids[i].text = tableformat.IDAt(place)
	}
	for h, err := range f.table.hitsAt(r, ids, places) {
		if err != nil || !give(number, h, "") {
			return err
		}
	}
	return nil
}

// probe returns the places of the first entries in a span, and the number of the index.
func (f *finding) probe(r kv.Reader, in span, size int) (places []string, number int, err error) {
	in.skip = math.MaxInt
	w := walker{index: f.index, r: r, span: in, yield: func(h hit, _ error) bool {
		places = append(places, " "+tableformat.IDAt(h.place))
		return len(places) < size
	}}
	err = w.run(size)
	return places, w.number, err
}

// rarest returns the whole word whose first entries in a span reach furthest.
func (f *finding) rarest(r kv.Reader, in span) (rarest string, _ error) {
	if len(f.whole) == 1 {
		return f.whole[0], nil
	}
	furthest := ""
	for _, word := range f.whole[:min(len(f.whole), probedWords)] {
		places, _, err := f.probe(r, f.under(in, wordKey(f.scope, word)), probeSize)
		if err != nil || len(places) < probeSize {
			return word, err
		}
		if last := places[probeSize-1]; rarest == "" || in.compare(last, furthest) > 0 {
			rarest, furthest = word, last
		}
	}
	return rarest, nil
}

// matches reports whether a record has all words. It may be nil. If it has come by the key of a
// word, that must be its first one with the beginning. Most records need not be decoded for this.
func (f *finding) matches(number int, rec *record, key string) (bool, error) {
	keys := f.presentKeys(rec, number)
	if isLongText(keys) {
		v, err := f.table.decode(rec)
		if err != nil {
			return false, err
		}
		keys, key = f.wordKeys(v), ""
	}
	for _, word := range f.whole {
		if _, has := slices.BinarySearch(keys, wordKey(f.scope, word)); !has {
			return false, nil
		}
	}
	beginning := f.scope + f.beginning
	i, _ := slices.BinarySearch(keys, beginning)
	return i < len(keys) && strings.HasPrefix(keys[i], beginning) && scopeOf(keys[i]) == f.scope &&
		(key == "" || key == keys[i]), nil
}
