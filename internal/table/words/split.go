package words

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	// maxLength is how many characters of a word count.
	maxLength = 40
	// maxPending bounds a word before it is composed, which makes one character of up to three.
	maxPending = 4 * maxLength
)

// Words returns the words of a text in their order. None is empty, and none has other ASCII than
// small letters and digits. Bytes that are not UTF-8 end a word.
func Words(text string) []string {
	if isASCII(text) {
		return asciiWords(text)
	}
	s := splitter{table: loadTable()}
	for _, r := range text {
		c := s.table.classOf(r)
		if c.kind != replaced {
			s.add(r, c)
			continue
		}
		for _, r := range c.text {
			s.add(r, s.table.classOf(r))
		}
	}
	s.endWord()
	return s.words
}

// isASCII reports whether a text has only the characters that no version of Unicode changes.
func isASCII(text string) bool {
	for i := range len(text) {
		if text[i] >= utf8.RuneSelf {
			return false
		}
	}
	return true
}

// asciiWords returns the words of a text in ASCII, which needs no table.
func asciiWords(text string) []string {
	words := strings.FieldsFunc(strings.ToLower(text),
		func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') })
	for i, word := range words {
		words[i] = word[:min(len(word), maxLength)]
	}
	return words
}

// splitter gathers the characters of a text into words.
type splitter struct {
	table *table
	words []string
	// These belong to the word that has begun.
	pending []character
	first   *class
}

type character struct {
	rune
	order uint8
}

// add takes the next character of the text, which is not one that is replaced.
func (s *splitter) add(r rune, c *class) {
	switch c.kind {
	case invisible:
		return
	case separator:
		s.endWord()
		return
	case mark:
		if s.first == nil || s.first.kind == bare {
			return
		}
	case letter, bare:
		if s.first == nil || s.first.text != c.text {
			s.endWord()
			s.first = c
		}
	}
	if len(s.pending) < maxPending {
		s.pending = append(s.pending, character{r, c.order})
	}
}

// endWord adds the word that has begun to the words, if there is one.
func (s *splitter) endWord() {
	if s.first == nil {
		return
	}
	word := s.pending
	if s.first.kind != bare {
		sortMarks(word)
		word = s.table.compose(word)
	}
	text := make([]byte, 0, utf8.UTFMax*maxLength)
	for _, c := range word[:min(len(word), maxLength)] {
		text = utf8.AppendRune(text, c.rune)
	}
	s.words = append(s.words, string(text))
	s.pending = s.pending[:0]
	s.first = nil
}

// sortMarks puts the marks of each letter into Unicode's canonical order, because people type them
// in any.
func sortMarks(word []character) {
	for begin := 0; begin < len(word); {
		end := begin
		for end < len(word) && word[end].order != 0 {
			end++
		}
		slices.SortStableFunc(word[begin:end],
			func(a, b character) int { return cmp.Compare(a.order, b.order) })
		begin = end + 1
	}
}

// compose is Unicode's canonical composition. Without it, a word would begin those that only add a
// mark to its last letter. It overwrites the word.
func (t *table) compose(word []character) []character {
	composed := word[:1]
	base := 0
	for _, c := range word[1:] {
		last := len(composed) - 1
		if last == base || composed[last].order < c.order {
			if both := t.composite(composed[base].rune, c.rune); both != 0 {
				composed[base].rune = both
				continue
			}
		}
		if c.order == 0 {
			base = len(composed)
		}
		composed = append(composed, c)
	}
	return composed
}
