package words

import (
	"fmt"
	"strings"
	"unicode"

	"github.com/hessonite/kv/cluster"
)

// This file decides how names that people have chosen, those of nodes and groups, appear in other
// text.

// PlainName returns a name without characters that would be invisible, or would change the text
// around it.
func PlainName(name string) string { return fmt.Sprint(cluster.NodeID(name)) }

// IsolatedName returns a name for use within a sentence that has no markup. It isolates a name that
// is written from right to left, as <bdi> does. Otherwise the name would change the order of the
// words around it.
func IsolatedName(name string) string {
	const isolate, end = "\u2068", "\u2069"
	name = PlainName(name)
	if strings.ContainsFunc(name, rightToLeft) {
		return isolate + name + end
	}
	return name
}

func rightToLeft(r rune) bool {
	return unicode.In(r, unicode.Hebrew, unicode.Arabic, unicode.Syriac, unicode.Thaana,
		unicode.Nko, unicode.Samaritan, unicode.Mandaic, unicode.Adlam)
}

// Visible replaces the characters that would reorder or hide a part of a text from another node.
func Visible(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Bidi_Control, r) || unicode.IsControl(r) && r != '\n' && r != '\t' {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}
