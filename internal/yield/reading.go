package yield

import (
	"math/rand/v2"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// A read from memory never waits. So a caller that reads without a pause keeps its processor for
// 10 ms at a time, and each step of a write waits for all such callers. A yield keeps their turns
// short.

const (
	// minSlice is how long a processor reads before it yields, while the other goroutines are brief.
	minSlice = 100 * time.Microsecond
	// Beside goroutines that compute, readers would get next to no time with such a slice. So it is
	// at least one part in sliceShare of the turns of the others, up to maxSlice. That share must be
	// small: the turns of other readers count too, and so does time that the process does not get.
	sliceShare = 8
	maxSlice   = 100 * time.Millisecond
	// The clock costs half of a Get, so it is read about once for so many entries.
	clockEvery = 32
	// maxPerEntry is the most time that counts as reading one entry. The rest was other work.
	maxPerEntry = 2 * time.Microsecond
)

// slice is the time that the readers on one processor have left until one of them yields.
type slice struct {
	left time.Duration
	seen time.Duration // since origin, when left was last updated
}

var (
	origin = time.Now() // time.Since costs half of time.Now
	// slices has one for each processor. It owns nothing, and may forget at any time.
	slices = sync.Pool{New: func() any { return &slice{left: minSlice} }}
	yields atomic.Int64 // of all readers
)

// Reading notes that the caller reads so many entries, and yields about once in 100 µs of reading.
// The caller holds no lock.
func Reading(entries int) {
	if int(rand.Uint32()%clockEvery) < entries {
		count(max(entries, clockEvery))
	}
}

func count(entries int) {
	began := time.Since(origin)
	s := slices.Get().(*slice)
	due := s.spend(began, entries)
	slices.Put(s)
	if !due {
		return
	}

	before := yields.Add(1)
	runtime.Gosched()
	turns := yields.Load() - before + 1

	s = slices.Get().(*slice) // the goroutine may be on another processor now
	s.seen = time.Since(origin)
	s.left = sliceAfter((s.seen-began)*time.Duration(runtime.GOMAXPROCS(0)), turns)
	slices.Put(s)
}

// spend counts the time since the last call, in which some entries were read. If the slice is used
// up, it begins the next one, and returns true.
func (s *slice) spend(now time.Duration, entries int) bool {
	// The time goes back when the caller is in a bubble of testing/synctest.
	s.left -= min(max(now-s.seen, 0), maxPerEntry*time.Duration(entries))
	s.seen = now
	if s.left > 0 {
		return false
	}
	s.left = minSlice
	return true
}

// sliceAfter returns the slice after a yield in which all processors together have spent some time,
// and readers have had so many turns.
func sliceAfter(spent time.Duration, turns int64) time.Duration {
	return min(max(spent/time.Duration(turns*sliceShare), minSlice), maxSlice)
}
