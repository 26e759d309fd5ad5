package kv

import (
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// requestSort is RequestStats.Op as an index.
type requestSort uint8

const (
	aRead requestSort = iota
	aWrite
	aScan
)

// Two readings of the clock can cost as much as a Get. So a processor times fewer and fewer
// requests while they are both fast and frequent, and each of those stands for the ones left out.
const (
	fastRequest   = 10 * time.Microsecond
	frequentTimes = time.Millisecond // between two timed requests
	maxThinning   = 6                // one request in 1<<6
)

// latencyBounds are the keys of RequestStats.Within: from 250 ns to 10 s.
var latencyBounds = [...]time.Duration{
	250, 500, 1e3, 2.5e3, 5e3, 1e4, 2.5e4, 5e4, 1e5, 2.5e5, 5e5, 1e6,
	2.5e6, 5e6, 1e7, 2.5e7, 5e7, 1e8, 2.5e8, 5e8, 1e9, 2.5e9, 5e9, 1e10,
}

// meter counts the requests of a node. Each processor writes to a stripe of its own, so that
// processors do not compete for a cache line. The counts stay exact if two share one for a while.
type meter struct {
	stripes []stripe
	// local remembers the stripe of each processor. It owns nothing, and may forget at any time.
	local sync.Pool
}

type stripe struct {
	of [aScan + 1]tally
	_  [128]byte // the longest cache line
}

// tally is one stripe's share of a RequestStats.
type tally struct {
	count    atomic.Uint64
	thinning atomic.Uint32 // one request in 1<<thinning is timed
	errors   [len(errorKinds)]atomic.Uint64

	origin    time.Time    // time.Since costs half of time.Now
	lastTimed atomic.Int64 // since origin
	buckets   [len(latencyBounds) + 1]atomic.Uint64
	seconds   atomic.Uint64 // a float64: many writers would overflow a Duration within months
}

func newMeter() *meter {
	// With twice as many stripes as processors, a random one is free more often than not.
	m := &meter{stripes: make([]stripe, 2*max(runtime.NumCPU(), runtime.GOMAXPROCS(0)))}
	m.local.New = func() any { return &m.stripes[rand.N(len(m.stripes))] }
	now := time.Now()
	for i := range m.stripes {
		for sort := range m.stripes[i].of {
			m.stripes[i].of[sort].origin = now
		}
	}
	return m
}

// metered is a request that has begun. It is zero if the node does not count.
type metered struct {
	tally  *tally
	weight uint64        // how many requests its duration stands for; 0: it is not timed
	began  time.Duration // since the tally's origin
}

// begin counts a request, unless m is nil. It and end are small enough to be inlined.
func (m *meter) begin(sort requestSort) metered {
	if m == nil {
		return metered{}
	}
	return m.count(sort)
}

func (m *meter) count(sort requestSort) metered {
	s := m.local.Get().(*stripe)
	t := &s.of[sort]
	if old := t.count.Load(); t.count.CompareAndSwap(old, old+1) {
		m.local.Put(s)
	} else {
		t.count.Add(1) // another processor uses this stripe, so this one draws a new one next time
	}
	// The sample has no bias: chance alone decides, before the duration is known, and the weight is
	// the inverse of that chance.
	weight := uint64(1) << t.thinning.Load()
	if sort == aScan || rand.Uint64()&(weight-1) != 0 {
		return metered{tally: t}
	}
	return metered{t, weight, time.Since(t.origin)}
}

// end notes the outcome of the request.
func (r metered) end(err error) {
	if r.weight != 0 || err != nil {
		r.note(err)
	}
}

func (r metered) note(err error) {
	if r.weight != 0 {
		r.tally.timed(r.began, r.weight)
	}
	if err != nil && r.tally != nil {
		r.tally.errors[kindOf(err)].Add(1)
	}
}

// timed records a duration, and decides how many of the next requests are timed.
func (t *tally) timed(began time.Duration, weight uint64) {
	now := time.Since(t.origin)
	took := now - began
	bucket, _ := slices.BinarySearch(latencyBounds[:], took)
	t.buckets[bucket].Add(weight)
	addFloat(&t.seconds, took.Seconds()*float64(weight))

	pause := now - time.Duration(t.lastTimed.Swap(int64(now)))
	if took < fastRequest && pause < frequentTimes {
		t.thinning.Store(min(t.thinning.Load()+1, maxThinning))
	} else {
		t.thinning.Store(0)
	}
}

func addFloat(bits *atomic.Uint64, x float64) {
	for {
		old := bits.Load()
		if bits.CompareAndSwap(old, math.Float64bits(math.Float64frombits(old)+x)) {
			return
		}
	}
}

// sum adds up the stripes. It also ends their thinning, which would otherwise outlast a burst for
// long if few requests follow.
func (m *meter) sum(sort requestSort, name string) RequestStats {
	s := RequestStats{Op: name, Errors: map[string]uint64{}}
	var buckets [len(latencyBounds) + 1]uint64
	for i := range m.stripes {
		t := &m.stripes[i].of[sort]
		t.thinning.Store(0)
		for k, kind := range errorKinds {
			s.Errors[kind.name] += t.errors[k].Load()
		}
		for b := range buckets {
			buckets[b] += t.buckets[b].Load()
		}
		s.Seconds += math.Float64frombits(t.seconds.Load())
		s.Count += t.count.Load() // last, so that there are never more errors than requests
	}
	if sort == aScan {
		return s
	}
	s.Within = map[time.Duration]uint64{}
	for b, bound := range latencyBounds {
		s.Ended += buckets[b]
		s.Within[bound] = s.Ended
	}
	s.Ended += buckets[len(latencyBounds)]
	return s
}
