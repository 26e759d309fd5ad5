package sched

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// MinDelay is the least delay that counts. Less is normal for any process.
	MinDelay = 10 * time.Millisecond
	// MaxDelay is the most that a Meter reports, so that no time-out grows without a limit.
	MaxDelay = 2 * time.Second
	// period is the time between two probes of Run. Of two timers that are due in one slice, the
	// first loses a turn. So it must not keep step with the many timers of 50 ms.
	period = 31 * time.Millisecond
	// sudden is from when on a probe counts that has not ended yet.
	sudden = 50 * time.Millisecond
	// memory is how long a delay counts at least, beyond its own length.
	memory = 500 * time.Millisecond
	// maxProbes is how many probes run at a time at most.
	maxProbes = 64
	// A probe allocates objects of so many sizes. A few show that allocations wait. A request
	// needs about as many as a probe of a starved process.
	calmSizes, starvedSizes = 4, 32
)

// Meter measures the scheduling delay of this process. It is safe for concurrent use.
type Meter struct {
	start  time.Time // the moments below count from here
	probe  func()    // m.yield, made once
	probes sync.WaitGroup
	known  atomic.Int64 // the delay when a probe last began or ended
	oldest atomic.Int64 // when the oldest running probe began; negative: none runs

	// The last objects of allocate. Storing them keeps them off the stack.
	plain    atomic.Pointer[byte]
	pointers atomic.Pointer[*byte]

	mu      sync.Mutex
	running queue[probe]     // probes end in about the order in which they began
	last    time.Duration    // of the last probe
	longest [2]time.Duration // in the present span of time, and in the one before
	since   time.Duration    // when the present span began
}

type probe struct{ due, began time.Duration }

// NewMeter returns a Meter that knows of no delay.
func NewMeter() *Meter {
	m := &Meter{start: time.Now(), running: newQueue[probe](maxProbes)}
	m.probe = m.yield
	m.oldest.Store(-1)
	return m
}

// Delay returns the longest recent delay, or 0 if that is below MinDelay. A probe counts before it
// ends, so a sudden load shows after about 100 ms, however long a turn takes.
func (m *Meter) Delay() time.Duration {
	return min(max(time.Duration(m.known.Load()), m.overdue()), MaxDelay)
}

// overdue returns for how long the oldest probe has been running, if that counts.
func (m *Meter) overdue() time.Duration {
	if began := time.Duration(m.oldest.Load()); began >= 0 {
		if waits := time.Since(m.start) - began; waits >= sudden {
			return waits
		}
	}
	return 0
}

// Starved reports whether there is a delay. It costs less than Delay, and may be one probe behind.
func (m *Meter) Starved() bool { return m.known.Load() > 0 }

// Run probes until ctx ends, and calls report with each probe.
func (m *Meter) Run(ctx context.Context, report func()) {
	defer m.Wait()
	Every(ctx, period, func(due time.Time) {
		m.Probe(due)
		report()
	})
}

// Probe starts one probe. due is when the caller should have got to this call.
func (m *Meter) Probe(due time.Time) {
	if m.begin(due) {
		m.probes.Add(1)
		go m.probe()
	}
}

// Wait waits for all probes. None may be started any more.
func (m *Meter) Wait() { m.probes.Wait() }

func (m *Meter) begin(due time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.publish()
	return m.running.push(probe{due.Sub(m.start), time.Since(m.start)})
}

func (m *Meter) yield() {
	defer m.probes.Done()
	runtime.Gosched()
	if m.Starved() {
		m.allocate(starvedSizes)
	} else {
		m.allocate(calmSizes)
	}
	m.end()
}

// allocate makes objects of so many sizes, with and without pointers. Each kind needs a new span
// of memory after a collection, and the collector may hold up a goroutine for each of these.
func (m *Meter) allocate(sizes int) {
	for i := 1; i <= sizes; i++ {
		m.plain.Store(&make([]byte, 16*i)[0])
		m.pointers.Store(&make([]*byte, 2*i)[0])
	}
}

func (m *Meter) end() {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.publish()
	now := time.Since(m.start)
	if now-m.since >= memory+min(m.longest[0], MaxDelay) {
		m.longest, m.since = [2]time.Duration{0, m.longest[0]}, now
	}
	// One slow probe is a pause, which is over. Only two in a row predict anything.
	took := now - m.running.pop().due
	if d := min(took, m.last); d >= MinDelay {
		m.longest[0] = max(m.longest[0], d)
	}
	m.last = took
}

// publish updates what Delay and Starved read. The caller holds mu.
func (m *Meter) publish() {
	oldest := time.Duration(-1)
	if m.running.len > 0 {
		oldest = m.running.first().began
	}
	m.oldest.Store(int64(oldest))
	m.known.Store(int64(max(m.longest[0], m.longest[1], m.overdue())))
}
