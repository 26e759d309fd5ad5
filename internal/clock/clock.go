package clock

import (
	"sync/atomic"
	"time"
)

// Clock is the clock of a lease's holder, or of the coordinator that grants leases. It is safe for
// concurrent use.
type Clock interface {
	// Now returns the time since a fixed moment. It never goes back. The reading is not older than
	// the call.
	Now() time.Duration
}

// New returns the machine's clock. It begins at zero. Where the system can tell, it also counts the
// time in which the machine is suspended.
func New() Clock {
	// Only the virtual time of testing/synctest has no monotonic reading. No suspend affects it, and
	// asking the system would take a fifth of the processor time of an idle node there.
	if now := time.Now(); now == now.Round(0) {
		return newAwake(func() time.Duration { return 0 })
	}
	return newAwake(suspended())
}

const (
	// Asking the system for the suspended time costs system calls. The clock asks when the wall
	// clock has moved against the monotonic clock, as it does in a suspend, and otherwise every
	// checkEvery.
	shiftTolerance = time.Millisecond
	checkEvery     = 100 * time.Millisecond
	// RecentFor is how long after a suspend of the machine the function of Recent may not know of
	// it.
	RecentFor = 100 * time.Microsecond
)

// Recent returns a cheaper way to read a clock, for callers that read it with each request. It
// always counts time in which only the process was stopped. On the clock of New, it may miss a
// suspend of the machine for up to RecentFor. Other clocks are read as usual.
func Recent(c Clock) func() time.Duration {
	if a, ok := c.(*awake); ok {
		return a.recent
	}
	return c.Now
}

// awake is the clock of package time plus the time for which the machine was suspended.
type awake struct {
	start time.Time
	slept func() time.Duration // returns the suspended time since the clock was made

	asleep  atomic.Int64 // the last result of slept, or more; never goes down
	shift   atomic.Int64 // of the wall clock against the monotonic one, at the last check
	checked atomic.Int64 // monotonic time of the last check
	looked  atomic.Int64 // monotonic time of recent's last look at the wall clock
}

func newAwake(slept func() time.Duration) *awake {
	return &awake{start: time.Now(), slept: slept}
}

func (c *awake) Now() time.Duration {
	now := time.Now()
	mono := now.Sub(c.start)
	shift := time.Duration(now.UnixNano()-c.start.UnixNano()) - mono
	moved := shift - time.Duration(c.shift.Load())
	if moved > shiftTolerance || moved < -shiftTolerance || mono-time.Duration(c.checked.Load()) >= checkEvery {
		c.check(mono, shift)
	}
	return mono + time.Duration(c.asleep.Load())
}

// recent reads only the monotonic clock, which costs half of time.Now. After RecentFor it reads
// both clocks again.
func (c *awake) recent() time.Duration {
	mono := time.Since(c.start)
	if mono-time.Duration(c.looked.Load()) < RecentFor {
		return mono + time.Duration(c.asleep.Load())
	}
	c.looked.Store(int64(mono))
	return c.Now()
}

// check asks the system. It updates asleep before shift, so that a goroutine that sees the new
// shift also sees the new asleep.
func (c *awake) check(mono, shift time.Duration) {
	slept := int64(c.slept())
	for {
		old := c.asleep.Load()
		if slept <= old || c.asleep.CompareAndSwap(old, slept) {
			break
		}
	}
	c.shift.Store(int64(shift))
	c.checked.Store(int64(mono))
}
