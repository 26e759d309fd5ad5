package budget

import (
	"math"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestDefaultBudgetFitsTheContainer(t *testing.T) {
	const mib, none = 1 << 20, math.MaxInt64
	for name, c := range map[string]struct {
		goLimit int64
		cgroup  uint64
		err     error
		want    int64
	}{
		"only the container has a limit": {none, 256 * mib, nil, 128 * mib},
		"GOMEMLIMIT is set too":          {160 * mib, 256 * mib, nil, 160 * mib},
		"only GOMEMLIMIT is set":         {160 * mib, 0, memlimit.ErrNoLimit, 160 * mib},
		"nothing has a limit":            {none, 0, memlimit.ErrNoLimit, none},
		"the system has no cgroups":      {none, 0, memlimit.ErrCgroupsNotSupported, none},
	} {
		got := allowed(c.goLimit, func() (uint64, error) { return c.cgroup, c.err })
		if got != c.want {
			t.Errorf("%s: got %d bytes, want %d", name, got, c.want)
		}
	}
}

func TestDefaultBudgetFollowsTheLimitAndLeavesItAlone(t *testing.T) {
	before := debug.SetMemoryLimit(300 << 20)
	defer debug.SetMemoryLimit(before)
	if got := New(0, 0).bytes; got != 300<<20 || debug.SetMemoryLimit(-1) != 300<<20 {
		t.Errorf("the budget is %d, and the limit %d", got, debug.SetMemoryLimit(-1))
	}
}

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
