package budget

import (
	"math"
	"slices"
	"testing"
)

func TestEnginesShareTheBudget(t *testing.T) {
	const mib = 1 << 20
	small := Shape{3 * mib, 2 * mib}
	normal := Shape{6 * mib, 4 * mib}
	large := Shape{12 * mib, 8 * mib}
	for bytes, want := range map[int64][]Shape{
		160 * mib:     {small, small, small},
		320 * mib:     {normal, small, small},
		640 * mib:     {large, normal, small},
		math.MaxInt64: {{12 * mib, 0}, {12 * mib, 0}, {6 * mib, 0}, {6 * mib, 0}},
	} {
		h := New(bytes, 0)
		for range 2 { // what leaves is free again
			var got []Shape
			var leaves []func()
			for range want {
				s, leave := h.Join()
				got, leaves = append(got, s), append(leaves, leave)
			}
			states := h.States() * int64(len(want))
			if !slices.Equal(got, want) || states > bytes/8 {
				t.Errorf("%d bytes: got %v, want %v; the states take %d", bytes, got, want, states)
			}
			for _, leave := range leaves {
				leave()
			}
		}
	}
}
