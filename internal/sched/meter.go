package sched

import (
	"context"
	"runtime"
	"slices"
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
)

// Meter measures the scheduling delay of this process. The zero Meter is ready to use, and safe for
// concurrent use.
type Meter struct {
	known  atomic.Int64              // the delay when a probe last began or ended
	oldest atomic.Pointer[time.Time] // when the oldest running probe began; nil: none runs

	mu      sync.Mutex
	running []time.Time      // when each running probe began
	last    time.Duration    // of the last probe
	longest [2]time.Duration // in the present span of time, and in the one before
	since   time.Time        // when the present span began
}

// Delay returns the longest recent delay, or 0 if that is below MinDelay. A probe counts before it
// ends, so a sudden load shows after about 100 ms, however long a turn takes.
func (m *Meter) Delay() time.Duration {
	d := time.Duration(m.known.Load())
	if began := m.oldest.Load(); began != nil {
		if waits := time.Since(*began); waits >= sudden {
			d = max(d, waits)
		}
	}
	return min(d, MaxDelay)
}

// Starved reports whether there is a delay. It costs less than Delay, and may be one probe behind.
func (m *Meter) Starved() bool { return m.known.Load() > 0 }

// Run probes until ctx ends, and calls report with each probe.
func (m *Meter) Run(ctx context.Context, report func()) {
	var wg sync.WaitGroup
	defer wg.Wait()
	Every(ctx, period, func(due time.Time) {
		m.Probe(&wg, due)
		report()
	})
}

// Probe starts one probe in a goroutine of wg. due is when the caller should have got to this call.
func (m *Meter) Probe(wg *sync.WaitGroup, due time.Time) {
	began := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running = append(m.running, began)
	m.publish()
	wg.Go(func() {
		runtime.Gosched()
		m.end(due, began)
	})
}

func (m *Meter) end(due, began time.Time) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	i := slices.Index(m.running, began)
	m.running = slices.Delete(m.running, i, i+1)
	if now.Sub(m.since) >= memory+min(m.longest[0], MaxDelay) {
		m.longest, m.since = [2]time.Duration{0, m.longest[0]}, now
	}
	// One slow probe is a pause, which is over. Only two in a row predict anything.
	took := now.Sub(due)
	if d := min(took, m.last); d >= MinDelay {
		m.longest[0] = max(m.longest[0], d)
	}
	m.last = took
	m.publish()
}

// publish updates what Delay and Starved read. The caller holds mu.
func (m *Meter) publish() {
	d := max(m.longest[0], m.longest[1])
	var oldest *time.Time
	if len(m.running) > 0 {
		oldest = new(slices.MinFunc(m.running, time.Time.Compare))
		if waits := time.Since(*oldest); waits >= sudden {
			d = max(d, waits)
		}
	}
	m.oldest.Store(oldest)
	m.known.Store(int64(d))
}
