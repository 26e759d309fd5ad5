package budget

import (
	"math"
	"runtime/debug"
	"slices"
	"testing"
)

func TestDefaultBudgetFollowsTheLimitAndLeavesItAlone(t *testing.T) {
	before := debug.SetMemoryLimit(300 << 20)
	defer debug.SetMemoryLimit(before)
	if got := New(0, 0).bytes; got != 300<<20 || debug.SetMemoryLimit(-1) != 300<<20 {
		t.Errorf("the budget is %d, and the limit %d", got, debug.SetMemoryLimit(-1))
	}
}

func TestEnginesShareTheBudget(t *testing.T) {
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

func TestCacheFitsTheBudget(t *testing.T) {
	for bytes, want := range map[int64]int64{128 * mib: 16 * mib, 2048 * mib: 256 * mib,
		12288 * mib: 512 * mib} {
		if got := New(bytes, 0).Cache.Limit(); got != want {
			t.Errorf("a budget of %d MiB has a cache of %d, want %d", bytes/mib, got/mib, want/mib)
		}
	}
}
