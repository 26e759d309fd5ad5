package kvtable

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hessonite/kv/internal/tableformat"
	"github.com/hessonite/kv/internal/wordsplit"
)

// This file has the index of a search. A record lists K(scope, word) for each of its words. If it
// has no room for those, it is a long text, and lists only K(scope, "") and tableformat.LongText.
// Every Match in the scope reads the first, and the status the second.

// MaxWords is how many different words the text of a record may have for a search.
const MaxWords = tableformat.MaxWords

// A record keeps this much room beside its words, for other indexes that programs may add.
const spareKeys, spareBytes = 32, 16 << 10

// Search is a full-text index: it finds the records of a table by the words of their texts. It is
// safe for concurrent use.
type Search[T any] struct{ core *search }

// search is a Search without its type. It declares two indexes, of which a store mostly has one:
// see search_move.go.
type search struct {
	table     *table
	name      string
	old, next *wordIndex // by the rules of v0.7, and by those of package wordsplit
	moving    sync.Map   // the nodes on which the move is under way
}

// wordIndex is an index of a search, with the rules by which it splits texts.
type wordIndex struct {
	*index
	text  func(any) (Key, string)
	split func(text string) []string
}

// answeringIn returns the index that queries use.
func (s *search) answeringIn(stored schema) *wordIndex {
	if tableformat.OldWordsAnswer(stored.Named(s.old.name), stored.Named(s.next.name)) {
		return s.old
	}
	return s.next
}

// NewSearch declares a full-text search. text returns the text of a record, and the scope within
// which it is found, such as the tenant. The zero Key is a scope too. One with a nil pointer leaves
// the record out. A search is built, marked and dropped as an index is, and shares its names with
// the indexes.
//
// A word is a run of letters and digits of one script, of which the first 40 count. Capitals,
// accents and invisible characters make no difference, and letters such as ł and æ count as l and
// ae. Symbols end a word, so "acme" finds Acme™. So does another script, and digits count as Latin,
// so "iphone" finds 新しいiPhoneを. Within one script, a text without spaces is not split into words.
// In Indian scripts, Thai and Japanese, marks are parts of letters, so ピザ does not find ビザ. No
// version of Go changes these rules.
//
// Each different word costs a write when it comes or goes. A search that v0.7 has stored keeps the
// words of that release until feature level 10, and then gets these in the background.
//
// A write fails with kv.ErrTooLarge if it gives a record a text of more than MaxWords different
// words. One that is stored already is still found, and its record's other fields can be edited.
// But each query of its scope has to read it, and the status names it.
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
	s := &search{table: t, name: name, old: t.addWordIndex(name, text, wordsOf),
		next: t.addWordIndex(tableformat.NewWordsIndex(name), text, wordsplit.Words)}
	t.search = s
	return s
}

func (t *table) addWordIndex(
	name string, text func(any) (Key, string), split func(string) []string,
) *wordIndex {
	x := &wordIndex{text: text, split: split}
	x.index = t.addIndex(name, func(list []string, v any) []string {
		keys := x.wordKeys(v)
		if len(keys) > MaxWords {
			keys = longTextKeys(keys[0])
		}
		return append(list, keys...)
	})
	return x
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

func (x *index) isSearch() bool {
	return x.hasOldWords() || (x.table.search != nil && x.table.search.next.index == x)
}

func (x *index) hasOldWords() bool { return x.table.search != nil && x.table.search.old.index == x }

// dependsOnGo reports whether the keys of a value may differ with the version of Go that has built
// v0.7.
func (x *index) dependsOnGo(v any) bool {
	if !x.hasOldWords() {
		return false
	}
	_, text := x.table.search.old.text(v)
	return !wordsplit.IsASCII(text)
}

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
	answering, spare := s.next, s.old
	if s.answeringIn(stored) == s.old {
		answering, spare = spare, answering
	}
	for _, x := range []*wordIndex{spare, answering} {
		in := next.In(stored.Named(x.name).Number)
		if in != nil && (!in.Marked || x == spare) && len(in.Keys) > 2 && !hasRoom(next, in, in.Keys) {
			in.Keys = longTextKeys(in.Keys[0])
		}
	}
}

// oldKeysOf returns the keys of a draft in the old index, if the store has that. A draft lacks
// them, because few stores do. The search may be nil.
func (s *search) oldKeysOf(stored schema, d draft) ([]string, error) {
	if s == nil || !stored.Named(s.old.name).Kept() {
		return nil, nil
	}
	v, err := s.table.decodeData(d.data)
	if err != nil {
		return nil, err
	}
	return s.old.keysOf(v), nil
}

// checkLength refuses a text with too many words, unless the record has it already, or v0.7 would
// take it. The search may be nil.
func (s *search) checkLength(old *record, d draft) error {
	if s == nil || !isLongText(d.keys[s.next.place]) {
		return nil
	}
	after, err := s.table.decodeData(d.data)
	if err == nil && len(s.old.wordKeys(after)) <= MaxWords {
		return nil
	} else if err == nil && old != nil {
		before, err := s.table.decode(old)
		if err == nil && slices.Equal(s.next.wordKeys(before), s.next.wordKeys(after)) {
			return nil
		}
	}
	return fmt.Errorf("%w; shorten the text in the function of the search %q",
		s.table.tooLarge(d.id, "different words", MaxWords), s.name)
}
