package kvtable

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"
	"golang.org/x/text/unicode/rangetable"
)

// This file has the rules by which v0.7 splits a text. They serve the old index of a search.

// unicode15 has the characters that Go 1.26 knows. To a v0.7 that was built with it, any other one
// ends a word.
var unicode15 = rangetable.Assigned("15.0.0")

// ahomMedialRa is a nonspacing mark in Unicode 15, and no longer in 17.
const ahomMedialRa = '\U0001171e'

// wordLength is how many characters of a word count.
const wordLength = 40

// wordsOf returns the words of a text in their order, without capitals and accents. They are keys
// of stored records, so this must not change.
func wordsOf(text string) []string {
	words := strings.FieldsFunc(folded(text), func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && (r < utf8.RuneSelf || !unicode.IsMark(r))
	})
	for i, word := range words {
		if len(word) > wordLength && utf8.RuneCountInString(word) > wordLength {
			words[i] = string([]rune(word)[:wordLength])
		}
	}
	return words
}

func folded(text string) string {
	if !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf }) {
		return strings.ToLower(text)
	}
	text = strings.Map(func(r rune) rune {
		if !unicode.Is(unicode15, r) {
			return ' '
		} else if r == ahomMedialRa {
			return -1
		}
		return r
	}, text)
	return strings.Map(func(r rune) rune {
		if r >= utf8.RuneSelf && unicode.Is(unicode.Mn, r) {
			return -1
		}
		return r
	}, cases.Fold().String(norm.NFKD.String(text)))
}
