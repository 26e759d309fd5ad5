package tableformat

import (
	"crypto/sha256"
	"fmt"
)

// A search can have two indexes. The one with the search's own name has words by the rules of v0.7,
// and the other by those of package wordsplit.

// NewWordsIndex returns the name of a search's index by the new rules.
func NewWordsIndex(search string) string {
	const suffix = ".rules-2"
	if IsName(search + suffix) {
		return search + suffix
	}
	return fmt.Sprintf("%.75s-%.8x%s", search, sha256.Sum256([]byte(search)), suffix)
}

// OldWordsAnswer reports whether queries of a search go by the first of its two indexes. They do
// until the second is built.
func OldWordsAnswer(old, next Index) bool {
	return old.Kept() && (!next.Kept() || (old.Built && !next.Built))
}
