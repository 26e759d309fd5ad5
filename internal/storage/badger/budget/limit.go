package budget

import (
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// unlimited is Go's memory limit if none is set.
const unlimited = math.MaxInt64

// smallReserve is what a small process needs outside Go's heap: its code, the kernel's tables, and
// pages of files that are not written back yet.
const smallReserve = 48 << 20

// LimitHeap sets Go's memory limit below the memory that the process has, unless the user has chosen
// a limit or turned it off. Without one, the heap grows to twice what is in use. A compaction uses
// much for a moment, so a process that mostly needs a seventh of its container could be killed.
func LimitHeap() {
	if debug.SetMemoryLimit(-1) == unlimited && os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(heapLimit(processMemory()))
	}
}

// heapLimit returns Go's limit for a process with so much memory. It is high, because a service
// whose heap comes near it is collected all the time.
func heapLimit(memory int64) int64 {
	if memory == unlimited {
		return unlimited
	}
	return memory - max(memory/10, min(smallReserve, memory/4))
}

// allowed returns the default budget. The limit of LimitHeap is above half of the memory, so it
// does not count.
func allowed(goLimit, memory int64) int64 {
	return min(goLimit, memory/2)
}

// processMemory returns the memory of the container or of the machine, whichever is less.
func processMemory() int64 {
	return leastOf(memlimit.FromCgroup, memlimit.FromSystem)
}

// leastOf returns the least of some limits. One that is absent or cannot be read does not count.
func leastOf(limits ...memlimit.Provider) int64 {
	least := uint64(unlimited)
	for _, read := range limits {
		limit, err := read()
		if err == nil {
			least = min(least, limit)
		}
	}
	return int64(least)
}
