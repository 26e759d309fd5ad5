package budget

import (
	"runtime/debug"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const mib = 1 << 20

// provider returns a limit of so many MiB, or none for 0.
func provider(size uint64) memlimit.Provider {
	if size == 0 {
		return func() (uint64, error) { return 0, memlimit.ErrNoLimit }
	}
	return memlimit.Limit(size * mib)
}

func TestDefaultBudgetFitsTheProcess(t *testing.T) {
	for name, c := range map[string]struct {
		goLimit            int64
		container, machine uint64
		want               int64
	}{
		"a container":                     {unlimited, 256, 8192, 128 * mib},
		"a small machine":                 {unlimited, 0, 512, 256 * mib},
		"a container above its machine":   {unlimited, 8192, 512, 256 * mib},
		"GOMEMLIMIT below the container":  {100 * mib, 256, 8192, 100 * mib},
		"GOMEMLIMIT above the container":  {1024 * mib, 256, 8192, 128 * mib},
		"the limit that LimitHeap sets":   {heapLimit(256 * mib), 256, 8192, 128 * mib},
		"GOMEMLIMIT, and nothing is told": {160 * mib, 0, 0, 160 * mib},
		"nothing is told":                 {unlimited, 0, 0, unlimited / 2},
	} {
		got := allowed(c.goLimit, leastOf(provider(c.container), provider(c.machine)))
		if got != c.want {
			t.Errorf("%s: got %d bytes, want %d", name, got, c.want)
		}
	}
}

func TestHeapLimitLeavesAReserve(t *testing.T) {
	for memory, want := range map[int64]int64{
		64 * mib:    48 * mib,
		256 * mib:   208 * mib,
		480 * mib:   432 * mib,
		10000 * mib: 9000 * mib,
		unlimited:   unlimited,
	} {
		if got := heapLimit(memory); got != want {
			t.Errorf("with %d bytes of memory: got %d, want %d", memory, got, want)
		}
	}
}

func TestLimitHeapKeepsTheUsersChoice(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for name, c := range map[string]struct {
		variable     string
		before, want int64
	}{
		"no choice":        {"", unlimited, heapLimit(processMemory())},
		"a call":           {"", 300 * mib, 300 * mib},
		"a limit too high": {"1024TiB", 1 << 50, 1 << 50},
		"off":              {"off", unlimited, unlimited},
	} {
		t.Setenv("GOMEMLIMIT", c.variable)
		debug.SetMemoryLimit(c.before)
		LimitHeap()
		if got := debug.SetMemoryLimit(-1); got != c.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, c.want)
		}
	}
}
