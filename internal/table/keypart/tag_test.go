package keypart

import (
	"strings"
	"testing"

	"github.com/hessonite/kv/cluster"
)

// The tests of kvtable check the order and the encoding of the parts.

func FuzzTagged(f *testing.F) {
	texts := []string{"", "a", "a}", "a|", "a|2", "a{", "a~", "}", "a\x00", "a#}"}
	for i, text := range texts {
		f.Add(text, texts[(i+1)%len(texts)], "}{x}")
		f.Add(text, texts[(i+2)%len(texts)], "")
	}
	f.Fuzz(func(t *testing.T, first, other, second string) {
		a, b := string(Append(Append(nil, first), second)), string(Append(nil, other))
		if got := Untagged(Tagged(a)); got != a {
			t.Fatalf("%q comes back as %q", a, got)
		}
		if strings.Compare(Tagged(a), Tagged(b)) != strings.Compare(a, b) {
			t.Fatalf("%q and %q have the wrong order", Tagged(a), Tagged(b))
		}
		if strings.HasPrefix(Tagged(a), Tagged(Beginning(other))) !=
			strings.HasPrefix(first, other) {
			t.Fatalf("%q wrongly begins with %q, or not", Tagged(a), other)
		}
		slot, ok := cluster.PrefixSlot([]byte("x/" + Tag(a)))
		if !ok || slot != cluster.KeySlot([]byte(Tagged(a))) ||
			(Tag(a) == Tag(b)) != (first == other) {
			t.Fatalf("%q has the wrong tag %q", a, Tag(a))
		}
	})
}
