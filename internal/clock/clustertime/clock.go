package clustertime

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/internal/wait"
)

// tolerance is by how much a host's wall clock may differ from the cluster's time, and still be
// used as it is. A step of the wall clock by more than this counts as a jump.
const tolerance = 250 * time.Millisecond

// Clock tells one host the cluster's time. It is safe for concurrent use. A nil Clock is the wall
// clock of the machine, which is all that a standalone node has.
type Clock struct {
	wall  func() time.Time // nil: time.Now
	start time.Time        // the monotonic clock counts from here

	state   atomic.Pointer[state]
	changed wait.Event
	wake    chan struct{} // holds a token when a caller waits for a round
	callers callers
	guessed atomic.Pointer[guess] // the last one
}

// state is the outcome of the rounds so far. It is not changed once it is published.
type state struct {
	belief
	heard reading // from the start of the last round that a voter has helped
	tried reading // from the start of the last round that has ended, or has been helped
	ended bool    // there will be no further round
	// floor is the last agreed Unix time of which this host knows, or zero.
	floor time.Duration
}

// reading is a reading of the host's two clocks.
type reading struct {
	valid bool
	mono  time.Duration
	skew  time.Duration // the Unix time on the wall clock, minus mono
}

// continues reports whether the wall clock has not jumped since an earlier reading.
func (r reading) continues(earlier reading) bool {
	return earlier.valid && (r.skew-earlier.skew).Abs() <= tolerance
}

// New returns a clock that knows no time until Run has asked the voters. wall replaces the host's
// wall clock in tests, and may be nil.
func New(wall func() time.Time) *Clock {
	c := &Clock{wall: wall, start: time.Now(), wake: make(chan struct{}, 1)}
	c.state.Store(&state{})
	return c
}

// Own returns a clock that believes wall, and asks nobody.
func Own(wall func() time.Time) *Clock {
	c := New(wall)
	c.state.Store(&state{belief: belief{source: ownClock}, ended: true})
	return c
}

// The limits of a Unix time, in 1938 and 2223. The difference of two such times fits a Duration.
const minUnix, maxUnix = -1e18, 8e18

func limited(unix int64) time.Duration { return time.Duration(min(max(unix, minUnix), maxUnix)) }

func (c *Clock) read() reading {
	now := time.Now()
	mono := now.Sub(c.start)
	if c.wall != nil {
		now = c.wall()
	}
	return reading{true, mono, limited(now.UnixNano()) - mono}
}

// Range returns the earliest and the latest time that it may be. It does not wait. Entries expire by
// the earliest, which is in 1970 before any voter has answered and in a dispute, so that nothing
// expires then. The latest stamps entries once Await has returned. At any time it stamps IDs and
// ages, for which a wrong time costs only space or fairness.
func (c *Clock) Range() (earliest, latest time.Time) {
	if c == nil {
		now := time.Now().Round(0)
		return now, now
	}
	s, r := c.state.Load(), c.read()
	lo, hi := s.offsets(r.skew)
	if s.source == unknown || s.isDisputed() {
		return time.UnixMilli(1), time.Unix(0, int64(r.mono+hi))
	}
	return time.Unix(0, int64(r.mono+lo)), time.Unix(0, int64(r.mono+hi))
}

// Nearest returns the time that is nearest to a Unix time in ms, among those that it may be.
func (c *Clock) Nearest(unixMilli int64) int64 {
	if c == nil {
		return time.Now().UnixMilli()
	}
	r := c.read()
	lo, hi := c.state.Load().offsets(r.skew)
	return min(max(unixMilli, (r.mono+lo).Milliseconds()), (r.mono + hi).Milliseconds())
}

// Earliest returns the first result of Range.
func (c *Clock) Earliest() time.Time {
	t, _ := c.Range()
	return t
}

// Latest returns the second result of Range.
func (c *Clock) Latest() time.Time {
	_, t := c.Range()
	return t
}

// Wall returns the time on the host's own wall clock.
func (c *Clock) Wall() time.Time {
	if c == nil || c.wall == nil {
		return time.Now()
	}
	return c.wall()
}

// Settle waits until the voters have been asked, at the start and after a jump of the host's wall
// clock. Call it before stamping, because the jump may be right: the monotonic clock stops while a
// machine is paused. It waits for one round at most, and only ctx makes it fail.
func (c *Clock) Settle(ctx context.Context) error {
	if c == nil || c.state.Load().isSettled(c.read()) {
		return nil
	}
	return c.await(ctx, func(s *state) reading { return s.tried })
}

func (s *state) isSettled(r reading) bool { return s.ended || r.continues(s.tried) }

// Confirm is like Settle, but goes on waiting until a voter has helped.
func (c *Clock) Confirm(ctx context.Context) error {
	return c.await(ctx, func(s *state) reading { return s.heard })
}

func (c *Clock) await(ctx context.Context, round func(*state) reading) error {
	if c == nil {
		return nil
	}
	for called := c.read(); ; {
		changed, s := c.changed.Wait(), c.state.Load()
		// A round that began after the call is enough, even if the clock has jumped once more.
		if r := round(s); s.ended || c.read().continues(r) || r.valid && r.mono > called.mono {
			return nil
		}
		c.askSoon()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (c *Clock) askSoon() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// HasHeard is false until a voter has helped. It then hastens the next round.
func (c *Clock) HasHeard() bool {
	if c != nil && c.state.Load().source == unknown {
		c.askSoon()
		return false
	}
	return true
}

// IsShared reports whether the time comes from the voters, and is not in dispute.
func (c *Clock) IsShared() bool {
	return c != nil && c.state.Load().source == agreed && c.Err() == nil
}
