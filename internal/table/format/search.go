package format

import (
	"crypto/sha256"
	"fmt"
	"strings"
)

const wordsSuffix = ".rules-2"

// NewWordsIndex returns the name of a search's index. The search's own name is that of the index
// which v0.7 has stored, with other rules for words.
func NewWordsIndex(search string) string {
	if IsName(search + wordsSuffix) {
		return search + wordsSuffix
	}
	return fmt.Sprintf("%.75s-%.8x%s", search, sha256.Sum256([]byte(search)), wordsSuffix)
}

// Search reports whether an index is that of a search, and returns a name of which NewWordsIndex
// makes the index's. That is the search's own, unless it had to be cut.
func (x Index) Search() (name string, ok bool) { return strings.CutSuffix(x.Name, wordsSuffix) }
