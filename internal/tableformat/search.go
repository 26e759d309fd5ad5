package tableformat

import (
	"crypto/sha256"
	"fmt"
)

// NewWordsIndex returns the name of a search's index. The search's own name is that of the index
// which v0.7 has stored, with other rules for words.
func NewWordsIndex(search string) string {
	const suffix = ".rules-2"
	if IsName(search + suffix) {
		return search + suffix
	}
	return fmt.Sprintf("%.75s-%.8x%s", search, sha256.Sum256([]byte(search)), suffix)
}
