//go:build heavy

package words

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/hessonite/kv/internal/testing/testkit"
)

// If this fails, take the change back. Stores have the words of these rules as their keys.
func TestTheWordsNeverChange(t *testing.T) {
	testkit.Slow(t)
	table := sha256.Sum256(fmt.Append(nil, loadTable().classes, loadTable().compositions))
	if got := fmt.Sprintf("%x", table); got != goldenTable {
		t.Errorf("the table has the hash %s", got)
	}
	hash := sha256.New()
	for _, r := range samples() {
		for _, word := range Words(fmt.Sprintf("%c a%[1]cb カ%[1]c\u3099 \u1112%[1]c", r)) {
			hash.Write([]byte(word + " "))
		}
	}
	if got := fmt.Sprintf("%x", hash.Sum(nil)); got != goldenWords {
		t.Errorf("the words have the hash %s", got)
	}
}

const (
	goldenTable = "552c4766a2888cff6185a6866d15a2adf258c42f6fb14fce01224be780136556"
	goldenWords = "e3165b791bacd2620f71905053ec681361cef9b25918b73dfe9667f9ecc8a1e6"
)

// samples returns the characters of the table, but only the first 40 of each range.
func samples() (all []rune) {
	classes := loadTable().classes
	for i := range classes {
		last := min(classes[i].first+39, utf8.MaxRune)
		for r := classes[i].first; r <= last && loadTable().classOf(r) == &classes[i]; r++ {
			all = append(all, r)
		}
	}
	return all
}

// Unicode never changes the forms of a character that it has, so this holds with any version of Go.
func TestEquivalentTextsHaveTheSameWords(t *testing.T) {
	testkit.Slow(t)
	for _, r := range samples() {
		if loadTable().classOf(r).text == "Unknown" {
			continue
		}
		text := "ক" + string(r)
		words := Words(text)
		if other := Words(norm.NFD.String(text)); !slices.Equal(words, other) {
			t.Errorf("%+q has the words %+q, and decomposed %+q", text, words, other)
		}
		if joined := strings.Join(words, " "); !norm.NFC.IsNormalString(joined) {
			t.Errorf("%+q has the words %+q, which are not composed", text, words)
		}
	}
}
