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
	// The readers that wait for one processor share round, but each gets at least minSlice. So a
	// lone reader seldom yields. That would wake an idle processor, and take several microseconds.
	round    = time.Millisecond
	minSlice = 100 * time.Microsecond
	// Beside goroutines that compute, readers would get next to no time with such a slice. So it is
	// at least one part in sliceShare of the turns of the others, up to maxSlice. That share must be
	// small: the turns of other readers count too, and so does time that the process does not get.
	sliceShare = 8
	maxSlice   = 100 * time.Millisecond
	// After rest without a read, a processor's slice begins anew. So a query now and then does not
	// queue behind all the work of a busy host.
	rest = 5 * time.Millisecond
	// The clock costs half of a Get, so it is read about once for so many entries.
	clockEvery = 32
	// maxPerEntry is the most time that counts as reading one entry. The rest was other work.
	maxPerEntry = 2 * time.Microsecond
)

// slice is the time that the readers on one processor have left until one of them yields.
type slice struct {
	left time.Duration
	seen time.Duration // since Readers.origin, when left was last updated
}

// Readers makes the callers of one node take turns. It is safe for concurrent use.
type Readers struct {
	origin time.Time // time.Since costs half of time.Now
	slices sync.Pool // one for each processor; it owns nothing, and may forget at any time
	yields atomic.Int64
}

// NewReaders returns Readers that have read nothing yet.
func NewReaders() *Readers {
	r := &Readers{origin: time.Now()}
	r.slices.New = func() any { return &slice{left: minSlice} }
	return r
}

// Read notes that the caller reads so many entries, and yields when its slice is used up. The
// caller holds no lock.
func (r *Readers) Read(entries int) {
	if int(rand.Uint32()%clockEvery) < entries {
		r.count(max(entries, clockEvery))
	}
}

// Wrote notes that the caller has committed a write, which nearly always makes it wait. So its
// processor's slice begins anew. Otherwise a query between two writes would pay for the reads of all
// transactions before it, and queue behind them.
func (r *Readers) Wrote() {
	s := r.slices.Get().(*slice)
	s.renew()
	r.slices.Put(s)
}

func (r *Readers) count(entries int) {
	began := time.Since(r.origin)
	s := r.slices.Get().(*slice)
	due := s.spend(began, entries)
	r.slices.Put(s)
	if !due {
		return
	}

	before := r.yields.Add(1)
	runtime.Gosched()
	turns := r.yields.Load() - before + 1

	s = r.slices.Get().(*slice) // the goroutine may be on another processor now
	s.seen = time.Since(r.origin)
	s.left = sliceAfter(s.seen-began, float64(turns)/float64(runtime.GOMAXPROCS(0)))
	r.slices.Put(s)
}

// spend counts the time since the last call, in which some entries were read. If the slice is used
// up, it begins the next one, and returns true.
func (s *slice) spend(now time.Duration, entries int) bool {
	passed := now - s.seen
	s.seen = now
	if passed >= rest {
		s.renew()
	}
	s.left -= min(passed, maxPerEntry*time.Duration(entries))
	if s.left > 0 {
		return false
	}
	s.left = minSlice
	return true
}

// renew gives the readers a whole round.
func (s *slice) renew() { s.left = max(s.left, round) }

// sliceAfter returns the slice after a yield that took some time, in which readers have had so many
// turns on each processor.
func sliceAfter(took time.Duration, turns float64) time.Duration {
	amongReaders := time.Duration(float64(round) / max(turns, 1))
	besideOthers := time.Duration(float64(took) / turns / sliceShare)
	return min(max(minSlice, amongReaders, besideOthers), maxSlice)
}
