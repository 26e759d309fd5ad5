package gaps

import (
	"slices"
	"testing"
)

// A running scan keeps the gaps that it began with, whatever is learned meanwhile.
func TestGapListIsNeverChanged(t *testing.T) {
	var g Slot
	for _, step := range []struct {
		do   func()
		want List
	}{
		{func() { g.Add(Range{"m", "p"}) }, List{{"m", "p"}}},
		{func() { g.Add(Range{"a", "c"}) }, List{{"a", "c"}, {"m", "p"}}},
		{func() { g.Add(Range{"c", "e"}) }, List{{"a", "e"}, {"m", "p"}}},
		{func() { g.Born("n") }, List{{"a", "e"}, {"m", "n"}}},
		{func() { g.Born("a") }, List{{"m", "n"}}},
	} {
		kept, was := g.List, slices.Clone(g.List)
		if step.do(); !slices.Equal(g.List, step.want) || !slices.Equal(kept, was) {
			t.Fatalf("%v became %v, want %v; a scan is left with %v", was, g.List, step.want, kept)
		}
	}
}
