package query

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hessonite/kv/internal/table"
	"github.com/hessonite/kv/internal/table/format"
	"github.com/hessonite/kv/internal/table/words"
)

// A search lists a record under its words, or as a long text if they have no room. A query reads
// the long texts of the scope with the entries of each word, and decodes them to see whether they
// match.

// Match selects the records in a scope whose texts have all the words.
func Match(s *table.Search, scope table.Key, words string) *Selection {
	return &Selection{table: s.Table, search: s, scope: scope, words: words,
		err: checkScope("a search", scope)}
}

// wordTerms is how many of the whole words have terms. The longest do, which tend to be the rarest.
const wordTerms = 3

// wordTest is the condition of a Match.
type wordTest struct {
	search    *table.Search
	scope     string
	whole     []string        // the keys of all words but the last, the longest first
	isWhole   map[string]bool // the same
	beginning string          // the scope and the last word; "" if that is a whole one too

	// For the entries under the beginning:
	parts int      // of a key in this scope
	used  []string // the whole words among them, as they are stored
}

// addWords makes a condition that of a selection's Match.
func (p *plan) addWords(c *condition, sel *Selection) error {
	home := p.table.Keys.Stored(sel.scope.Text)
	w := &wordTest{
		search:  sel.search,
		scope:   sel.scope.Text,
		isWhole: map[string]bool{},
		parts:   strings.Count(sel.scope.Text, "#") + 1,
	}
	c.words = w
	c.index = p.useIndex(sel.search.Index, home)
	words := words.Words(sel.words)
	if len(words) == 0 {
		p.isEmpty = true
		return nil
	}
	w.beginning = w.scope + words[len(words)-1]
	for _, word := range words[:len(words)-1] {
		key := table.WordKey(w.scope, word)
		if w.isWhole[key] {
			continue
		}
		w.isWhole[key] = true
		w.whole = append(w.whole, key)
		if strings.HasPrefix(key, w.beginning) {
			w.used = append(w.used, p.table.Keys.Stored(key))
		}
	}
	slices.Sort(w.used)
	slices.SortFunc(w.whole, func(a, b string) int {
		return cmp.Or(len(b)-len(a), cmp.Compare(a, b))
	})
	if w.isWhole[table.WordKey(w.beginning, "")] {
		w.beginning = ""
	}
	return nil
}

// longTexts returns the key that the long texts of the scope have in place of their words.
func (w *wordTest) longTexts() string { return table.WordKey(w.scope, "") }

// order returns the kind of the search's own order, and the entries that a walk in it reads.
func (w *wordTest) order(l format.Layout) (orderKind, table.Span) {
	long := l.Stored(w.longTexts())
	if len(w.whole) == 0 {
		among := table.NewPrefixSet([]string{l.Stored(w.beginning), long})
		return byWord, table.Span{Among: among}
	}
	among := table.NewPrefixSet([]string{l.Stored(w.whole[0]), long})
	// An ID follows a space. Any other rest belongs to a longer scope.
	return byID, table.Span{Among: among, To: "!"}
}

// addWordTerms adds a term for each word. It has the long texts too, which may have any word.
func (p *plan) addWordTerms(c *condition) {
	w := c.words
	l := p.table.Keys
	add := func(prefix string) *term {
		long := table.Span{Prefix: l.Place(w.longTexts(), "")}
		t := p.addTerm(c, table.Span{Prefix: prefix}, long)
		t.long = t.ranges[1]
		return t
	}
	for _, key := range w.whole[:min(len(w.whole), wordTerms)] {
		add(l.Place(key, ""))
	}
	if w.beginning != "" {
		t := add(l.Stored(w.beginning))
		t.admits = w.admitsEntry
	}
}

// admitsEntry refuses an entry under the beginning that belongs to a longer scope, or to a word
// that the query has used up.
func (w *wordTest) admitsEntry(place []byte) bool {
	key, _, _ := bytes.Cut(place, []byte(" "))
	if len(w.used) > 0 {
		if _, isUsed := slices.BinarySearch(w.used, string(key)); isUsed {
			return false
		}
	}
	return bytes.Count(key, []byte("#")) == w.parts
}

// matchingKey returns nil unless a record has all words. Otherwise it returns the key by which the
// record sorts if there is only one. Only a long text has to be decoded for this.
func (p *plan) matchingKey(c *condition, rec *fetched) ([]byte, error) {
	w := c.words
	keys := p.keysOf(c.index, rec)
	has := func(want string) bool {
		return slices.ContainsFunc(keys, func(key []byte) bool { return string(key) == want })
	}
	isLong := len(keys) == 2 && has(format.LongText)
	if !isLong {
		return w.firstMatch(keys), nil
	}
	if !has(w.longTexts()) { // another scope's record must not make this search fail
		return nil, nil
	}
	if err := p.decode(rec); err != nil {
		return nil, err
	}
	wordKeys := p.asBytes(w.search.WordKeys(p.value))
	if w.firstMatch(wordKeys) == nil {
		return nil, nil
	}
	return []byte(w.longTexts()), nil
}

// firstMatch returns nil unless the sorted keys of a text have all words. Otherwise it returns the
// first key that the last word begins, or the key of a whole word if all are whole.
func (w *wordTest) firstMatch(keys [][]byte) (first []byte) {
	lacking := len(w.whole)
	for _, key := range keys {
		switch {
		case lacking > 0 && w.isWhole[string(key)]:
			lacking--
			if w.beginning == "" {
				first = key
			}
		case first == nil && w.completesLastWord(key):
			first = key
		}
		if first != nil && lacking == 0 {
			return first
		}
	}
	return nil
}

// completesLastWord reports whether a key is that of a word which begins with the query's last one.
// A key with a further part belongs to a longer scope.
func (w *wordTest) completesLastWord(key []byte) bool {
	if w.beginning == "" || !table.HasPrefix(key, w.beginning) {
		return false
	}
	rest := key[len(w.beginning):]
	return bytes.IndexByte(rest, '#') == len(rest)-1
}

// checkScopes fails for a search that could not have found anything. It is for an empty result.
func (p *plan) checkScopes() error {
	for _, c := range p.conditions {
		if c.words == nil {
			continue
		}
		key := table.Key{Text: c.words.longTexts()}
		if err := table.NoteKey(c.index.Index, key, false); err != nil {
			return fmt.Errorf("kvtable: the keys of a search are its scope and a word: %w", err)
		}
	}
	return nil
}
