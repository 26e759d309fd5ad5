package kvtable

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/tableformat"
)

// This file has the index of a search. A record lists K(scope, word) for each of its words. If it
// has no room for those, it is a long text, and lists only K(scope, "") and tableformat.LongText.
// Every Find in the scope reads the first, and the status the second.

// MaxWords is how many different words the text of a record may have for a search.
const MaxWords = tableformat.MaxWords

// A record keeps this much room beside its words, for other indexes that programs may add.
const spareKeys, spareBytes = 32, 16 << 10

// Search finds the records of a table by the words of their texts. It is safe for concurrent use.
type Search[T any] struct{ core *search }

// search is a Search without its type.
type search struct{ *wordIndex }

// wordIndex is an index of a search, with the rules by which it splits texts.
type wordIndex struct {
	*index
	text  func(any) (Key, string)
	split func(text string) []string
}

// answering returns the index that a query in a scope has to use.
func (s *search) answering(r kv.Reader, scope Key) (*wordIndex, error) {
	return s.answeringIn(schema{}), nil
}

// answeringIn is answering for a caller that has the schema.
func (s *search) answeringIn(schema) *wordIndex { return s.wordIndex }

// NewSearch declares a search. text returns the text of a record, and the scope within which it is
// found, such as the tenant. The zero Key is a scope too. One with a nil pointer leaves the record
// out. A search is built, marked and dropped as an index is, and shares its names with the indexes.
//
// A word is a run of letters, digits and marks, of which the first 40 count. Capitals and accents
// make no difference. Each different word costs a write when it comes or goes.
//
// A write fails with kv.ErrTooLarge if it gives a record a text of more than MaxWords different
// words. One that is stored already is still found, but each Find in its scope has to read it, and
// the status names it.
//
// NewSearch panics as Table.Index does, and if the table has a search already.
func NewSearch[T any](
	name string, of *Table[T], text func(T) (scope Key, text string),
) *Search[T] {
	return &Search[T]{of.core.newSearch(name, func(v any) (Key, string) { return text(*v.(*T)) })}
}

func (t *table) newSearch(name string, text func(any) (Key, string)) *search {
	if t.search != nil {
		panic(fmt.Sprintf("kvtable: table %q has two searches; join the texts in one", t.name))
	}
	s := &search{&wordIndex{text: text, split: wordsOf}}
	s.index = t.addIndex(name, func(list []string, v any) []string {
		keys := s.wordKeys(v)
		if len(keys) > MaxWords {
			keys = longTextKeys(keys[0])
		}
		return append(list, keys...)
	})
	t.search = s
	return s
}

// wordKeys returns the keys of all words of a value, sorted.
func (x *wordIndex) wordKeys(v any) []string {
	scope, text := x.text(v)
	if scope == absent {
		return nil
	}
	words := x.split(text)
	slices.Sort(words)
	keys := slices.Compact(words)
	for i, word := range keys {
		keys[i] = wordKey(scope.text, word)
	}
	return keys
}

// wordKey is K(scope, word). A word has no character that a key escapes.
func wordKey(scope, word string) string { return scope + word + "#" }

// scopeOf undoes wordKey.
func scopeOf(key string) string { return key[:strings.LastIndexByte(key[:len(key)-1], '#')+1] }

// longTextKeys returns what a record lists in place of its words, sorted. It takes the key of one.
func longTextKeys(key string) []string {
	keys := []string{tableformat.LongText, wordKey(scopeOf(key), "")}
	slices.Sort(keys)
	return keys
}

func isLongText(keys []string) bool {
	return len(keys) == 2 && slices.Contains(keys, tableformat.LongText)
}

func (x *index) isSearch() bool { return x.table.search != nil && x.table.search.index == x }

// mayList reports whether a record that lists some keys is found by those of its value.
func (x *index) mayList(listed, keys []string) bool {
	return slices.Equal(listed, keys) ||
		x.isSearch() && len(keys) > 2 && slices.Equal(listed, longTextKeys(keys[0]))
}

// wouldList is mayList, but it does not accept a long text whose words have room by now.
func (x *index) wouldList(rec *record, in *listing, keys []string) bool {
	return slices.Equal(in.Keys, keys) || x.mayList(in.Keys, keys) && !hasRoom(rec, in, keys)
}

// hasRoom reports whether a record could have some keys in one of its listings.
func hasRoom(rec *record, in *listing, keys []string) bool {
	count, size := spareKeys, spareBytes+len(rec.Data)
	for _, other := range rec.Indexed {
		if other.Number == in.Number {
			other.Keys = keys
		}
		count += len(other.Keys)
		for _, key := range other.Keys {
			size += len(" ") + len(key)
		}
	}
	return size <= MaxRecordSize && count <= tableformat.MaxKeys
}

// makeRoom lists a record as a long text if its words do not fit. The search may be nil.
func (s *search) makeRoom(stored schema, next *record) {
	if s == nil {
		return
	}
	in := next.In(stored.Named(s.name).Number)
	if in != nil && !in.Marked && len(in.Keys) > 2 && !hasRoom(next, in, in.Keys) {
		in.Keys = longTextKeys(in.Keys[0])
	}
}

// checkLength refuses a text with too many words, unless the record has it already. The search may
// be nil.
func (s *search) checkLength(old *record, d draft) error {
	if s == nil || !isLongText(d.keys[s.place]) {
		return nil
	}
	if old != nil {
		before, oldErr := s.table.decode(old)
		after, err := s.table.decodeData(d.data)
		if oldErr == nil && err == nil && slices.Equal(s.wordKeys(before), s.wordKeys(after)) {
			return nil
		}
	}
	return fmt.Errorf("%w; shorten the text in the function of the search %q",
		s.table.tooLarge(d.id, "different words", MaxWords), s.name)
}
