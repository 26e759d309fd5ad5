package table

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/words"
)

// This file has the index of a search. A record lists K(scope, word) for each of its words. If it
// has no room for those, it is a long text, and lists only K(scope, "") and format.LongText.
// Every Match in the scope reads the first, and the status the second.

// A record keeps this much room beside its words, for other indexes that programs may add.
const spareKeys, spareBytes = 32, 16 << 10

// Search is a kvtable.Search without its type.
type Search struct {
	*Index        // it has another name: see format.NewWordsIndex
	Name   string // as the program gives it
	text   func(any) (Key, string)
}

// AddSearch declares the table's search. It panics if there is one already.
func (t *Table) AddSearch(name string, text func(any) (Key, string)) *Search {
	if t.Search != nil {
		panic(fmt.Sprintf("kvtable: table %q has two searches; join the texts in one", t.Name))
	}
	t.mustBeNewName(name)
	s := &Search{Name: name, text: text}
	s.Index = t.addIndex(format.NewWordsIndex(name), func(list []string, v any) []string {
		keys := s.WordKeys(v)
		if len(keys) > format.MaxWords {
			keys = longTextKeys(keys[0])
		}
		return append(list, keys...)
	})
	t.Search = s
	return s
}

// WordKeys returns the keys of all words of a value, sorted.
func (s *Search) WordKeys(v any) []string {
	scope, text := s.text(v)
	if scope == AbsentKey {
		return nil
	}
	all := words.Words(text)
	slices.Sort(all)
	keys := slices.Compact(all)
	for i, word := range keys {
		keys[i] = WordKey(scope.Text, word)
	}
	return keys
}

// WordKey is K(scope, word). A word has no character that a key escapes.
func WordKey(scope, word string) string { return scope + word + "#" }

// scopeOf undoes WordKey.
func scopeOf(key string) string { return key[:strings.LastIndexByte(key[:len(key)-1], '#')+1] }

// longTextKeys returns what a record lists in place of its words, sorted. It takes the key of one.
func longTextKeys(key string) []string {
	keys := []string{format.LongText, WordKey(scopeOf(key), "")}
	slices.Sort(keys)
	return keys
}

func isLongText(keys []string) bool {
	return len(keys) == 2 && slices.Contains(keys, format.LongText)
}

// IsSearch reports whether the index is that of the table's search.
func (x *Index) IsSearch() bool { return x.Table.Search != nil && x.Table.Search.Index == x }

// MayList reports whether a record that lists some keys is found by those of its value.
func (x *Index) MayList(listed, keys []string) bool {
	if slices.Equal(listed, keys) {
		return true
	}
	return x.IsSearch() && len(keys) > 2 && slices.Equal(listed, longTextKeys(keys[0]))
}

// WouldList is MayList, but it does not accept a long text whose words have room by now.
func (x *Index) WouldList(rec *format.Record, in *format.Listing, keys []string) bool {
	if slices.Equal(in.Keys, keys) {
		return true
	}
	return x.MayList(in.Keys, keys) && !hasRoom(rec, in, keys)
}

// hasRoom reports whether a record could have some keys in one of its listings.
func hasRoom(rec *format.Record, in *format.Listing, keys []string) bool {
	count := spareKeys
	size := spareBytes + len(rec.Data)
	for _, other := range rec.Indexed {
		if other.Number == in.Number {
			other.Keys = keys
		}
		count += len(other.Keys)
		for _, key := range other.Keys {
			size += len(" ") + len(key)
		}
	}
	return size <= format.MaxRecordSize && count <= format.MaxKeys
}

// MakeRoom lists a record as a long text if its words do not fit. The search may be nil.
func (s *Search) MakeRoom(stored format.Schema, next *format.Record) {
	if s == nil {
		return
	}
	in := next.In(stored.Named(s.Index.Name).Number)
	if in != nil && !in.Marked && len(in.Keys) > 2 && !hasRoom(next, in, in.Keys) {
		in.Keys = longTextKeys(in.Keys[0])
	}
}

// checkLength refuses a text with too many words, unless the record has it already. The search and
// old may be nil.
func (s *Search) checkLength(old *format.Record, d Draft) error {
	if s == nil || !isLongText(d.Keys[s.Position]) || s.keepsWords(old, d) {
		return nil
	}
	return fmt.Errorf("%w; shorten the text in the function of the search %q",
		s.Table.TooLargeError(d.ID, "different words", format.MaxWords), s.Name)
}

// keepsWords reports whether a draft has the words of the record that it replaces.
func (s *Search) keepsWords(old *format.Record, d Draft) bool {
	if old == nil {
		return false
	}
	before, err := s.Table.Decode(old)
	if err != nil {
		return false
	}
	after, err := s.Table.DecodeData(d.Data)
	if err != nil {
		return false
	}
	return slices.Equal(s.WordKeys(before), s.WordKeys(after))
}
