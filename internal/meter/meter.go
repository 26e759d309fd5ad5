package meter

import (
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Op is a sort of request.
type Op uint8

// The sorts of requests. Scans are not timed, because the caller sets their pace.
const (
	Read Op = iota
	Write
	Scan
)

// ErrorKinds is how many kinds of errors a meter can tell apart.
const ErrorKinds = 24

// Totals are the counts for one sort of request. kv.RequestStats explains the fields.
type Totals struct {
	Count   uint64
	Errors  [ErrorKinds]uint64
	Ended   uint64
	Seconds float64
	Within  map[time.Duration]uint64
}

// Two readings of the clock can cost as much as a Get. So a processor times fewer and fewer
// requests while they are both fast and frequent, and each of those stands for the ones left out.
const (
	fastRequest   = 10 * time.Microsecond
	frequentTimes = time.Millisecond // between two timed requests
	maxThinning   = 6                // one request in 1<<6
)

// latencyBounds are the keys of Totals.Within: from 250 ns to 10 s.
var latencyBounds = [...]time.Duration{
	250, 500, 1e3, 2.5e3, 5e3, 1e4, 2.5e4, 5e4, 1e5, 2.5e5, 5e5, 1e6,
	2.5e6, 5e6, 1e7, 2.5e7, 5e7, 1e8, 2.5e8, 5e8, 1e9, 2.5e9, 5e9, 1e10,
}

// Meter counts the requests of a node. Each processor writes to a stripe of its own, so that
// processors do not compete for a cache line. The counts stay exact if two share one for a while.
type Meter struct {
	stripes []stripe
	// local remembers the stripe of each processor. It owns nothing, and may forget at any time.
	local sync.Pool
}

type stripe struct {
	of [Scan + 1]tally
	_  [128]byte // the longest cache line
}

// tally is one stripe's share of the Totals.
type tally struct {
	count    atomic.Uint64
	thinning atomic.Uint32 // one request in 1<<thinning is timed
	errors   [ErrorKinds]atomic.Uint64
	kindOf   func(error) int

	origin    time.Time    // time.Since costs half of time.Now
	lastTimed atomic.Int64 // since origin
	buckets   [len(latencyBounds) + 1]atomic.Uint64
	seconds   atomic.Uint64 // a float64: many writers would overflow a Duration within months
}

// New returns a meter. kindOf gives each error a number below ErrorKinds.
func New(kindOf func(error) int) *Meter {
	// With twice as many stripes as processors, a random one is free more often than not.
	m := &Meter{stripes: make([]stripe, 2*max(runtime.NumCPU(), runtime.GOMAXPROCS(0)))}
	m.local.New = func() any { return &m.stripes[rand.N(len(m.stripes))] }
	now := time.Now()
	for i := range m.stripes {
		for op := range m.stripes[i].of {
			m.stripes[i].of[op].origin = now
			m.stripes[i].of[op].kindOf = kindOf
		}
	}
	return m
}

// Request is a request that has begun. It is zero if the node does not count.
type Request struct {
	tally  *tally
	weight uint64        // how many requests its duration stands for; 0: it is not timed
	began  time.Duration // since the tally's origin
}

// Begin counts a request, unless m is nil. It and End are small enough to be inlined.
func (m *Meter) Begin(op Op) Request {
	if m == nil {
		return Request{}
	}
	return m.count(op)
}

func (m *Meter) count(op Op) Request {
	s := m.local.Get().(*stripe)
	t := &s.of[op]
	if old := t.count.Load(); t.count.CompareAndSwap(old, old+1) {
		m.local.Put(s)
	} else {
		t.count.Add(1) // another processor uses this stripe, so this one draws a new one next time
	}
	// The sample has no bias: chance alone decides, before the duration is known, and the weight is
	// the inverse of that chance.
	weight := uint64(1) << t.thinning.Load()
	if op == Scan || rand.Uint64()&(weight-1) != 0 {
		return Request{tally: t}
	}
	return Request{t, weight, time.Since(t.origin)}
}

// End notes the outcome of the request.
func (r Request) End(err error) {
	if r.weight != 0 || err != nil {
		r.note(err)
	}
}

func (r Request) note(err error) {
	if r.weight != 0 {
		r.tally.timed(r.began, r.weight)
	}
	if err != nil && r.tally != nil {
		r.tally.errors[r.tally.kindOf(err)].Add(1)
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

// Sum adds up the stripes. It also ends their thinning, which would otherwise outlast a burst for
// long if few requests follow.
func (m *Meter) Sum(op Op) Totals {
	var s Totals
	var buckets [len(latencyBounds) + 1]uint64
	for i := range m.stripes {
		t := &m.stripes[i].of[op]
		t.thinning.Store(0)
		for k := range s.Errors {
			s.Errors[k] += t.errors[k].Load()
		}
		for b := range buckets {
			buckets[b] += t.buckets[b].Load()
		}
		s.Seconds += math.Float64frombits(t.seconds.Load())
		s.Count += t.count.Load() // last, so that there are never more errors than requests
	}
	if op == Scan {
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
