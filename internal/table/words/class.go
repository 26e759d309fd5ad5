package words

import (
	"cmp"
	"slices"
	"sort"
)

// kind says what a character is to a word.
type kind uint8

const (
	letter    kind = iota
	bare           // a letter or a digit that loses its marks
	mark           // it belongs to the letter before it
	separator      // it ends a word
	invisible      // it is left out
	replaced       // it counts as other characters, none of which is replaced again
)

// class says what becomes of the characters from first up to the first of the next class.
type class struct {
	first rune
	kind  kind
	order uint8  // of a mark: its canonical combining class
	text  string // the script of a letter, or the replacement
}

// classOf returns the class that a character belongs to.
func (t *table) classOf(r rune) *class {
	classes := t.classes
	next := sort.Search(len(classes), func(i int) bool { return classes[i].first > r })
	return &classes[next-1]
}

// composition says which character stands for a base and the one that follows it.
type composition struct{ base, next, both rune }

// Hangul syllables are numbered by their leading consonant, their vowel and their trailing
// consonant. The trail with the number 0 is none.
const (
	firstSyllable, firstLead, firstVowel, firstTrail = 0xAC00, 0x1100, 0x1161, 0x11A7
	leads, vowels, trails                            = 19, 21, 28
)

// composite returns the character that stands for two, or 0.
func (t *table) composite(a, b rune) rune {
	lead := a - firstLead
	vowel := b - firstVowel
	if 0 <= lead && lead < leads && 0 <= vowel && vowel < vowels {
		return firstSyllable + (lead*vowels+vowel)*trails
	}
	syllable := a - firstSyllable
	trail := b - firstTrail
	lacksTrail := 0 <= syllable && syllable < leads*vowels*trails && syllable%trails == 0
	if lacksTrail && 0 < trail && trail < trails {
		return a + trail
	}
	i, found := slices.BinarySearchFunc(t.compositions, composition{base: a, next: b},
		func(x, y composition) int {
			return cmp.Or(cmp.Compare(x.base, y.base), cmp.Compare(x.next, y.next))
		})
	if !found {
		return 0
	}
	return t.compositions[i].both
}
