package kvhttp

import (
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/hessonite/kv/cluster"
)

// This file decides how names that people have chosen, those of nodes and groups, appear in other
// text.

// plain returns a name without characters that would be invisible, or would change the text around
// it.
func plain(name string) string { return fmt.Sprint(cluster.NodeID(name)) }

// apart returns a name for use within a sentence that has no markup. It isolates a name that is
// written from right to left, as <bdi> does. Otherwise the name would change the order of the words
// around it.
func apart(name string) string {
	const isolate, end = "\u2068", "\u2069"
	name = plain(name)
	if strings.ContainsFunc(name, rightToLeft) {
		return isolate + name + end
	}
	return name
}

func rightToLeft(r rune) bool {
	return unicode.In(r, unicode.Hebrew, unicode.Arabic, unicode.Syriac, unicode.Thaana,
		unicode.Nko, unicode.Samaritan, unicode.Mandaic, unicode.Adlam)
}

// apartIn returns a replacer that applies apart to the names of all nodes in a text. Most names
// stay as they are.
func apartIn(p picture) *strings.Replacer {
	ids := []string{p.s.ID, p.s.Primary}
	for _, r := range p.s.Replicas {
		ids = append(ids, r.ID)
	}
	// Longer names come first, because one may begin with another.
	slices.SortFunc(ids, func(a, b string) int { return len(b) - len(a) })
	var pairs []string
	for _, id := range ids {
		if shown := apart(id); id != "" && shown != id {
			pairs = append(pairs, id, shown)
		}
	}
	return strings.NewReplacer(pairs...)
}

// visible replaces the characters that would reorder or hide a part of a text from another node.
func visible(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Bidi_Control, r) || unicode.IsControl(r) && r != '\n' && r != '\t' {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}
