package cache

import (
	"slices"
	"testing"
)

// A running scan keeps the gaps that it began with, whatever is learned meanwhile.
func TestGapListIsNeverChanged(t *testing.T) {
	var g SlotGaps
	for _, step := range []struct {
		do   func()
		want GapList
	}{
		{func() { g.Add(Gap{"m", "p"}) }, GapList{{"m", "p"}}},
		{func() { g.Add(Gap{"a", "c"}) }, GapList{{"a", "c"}, {"m", "p"}}},
		{func() { g.Add(Gap{"c", "e"}) }, GapList{{"a", "e"}, {"m", "p"}}},
		{func() { g.Born("n") }, GapList{{"a", "e"}, {"m", "n"}, {"n\x00", "p"}}},
		{func() { g.Born("a") }, GapList{{"a\x00", "e"}, {"m", "n"}, {"n\x00", "p"}}},
	} {
		kept, was := g.List, slices.Clone(g.List)
		if step.do(); !slices.Equal(g.List, step.want) || !slices.Equal(kept, was) {
			t.Fatalf("%v became %v, want %v; a scan is left with %v", was, g.List, step.want, kept)
		}
	}
}
