package clustertime

import (
	"cmp"
	"context"
	"errors"
	"time"
)

// This file says when a host does not know the time, and what it tells callers meanwhile.

// MaxDoubt is how far apart the earliest and the latest possible time may be while the time still
// counts as known. Within it, entries are stamped by the latest and expire by the earliest.
const MaxDoubt = 3 * time.Second

// The reasons why the time is unknown.
var (
	errUnheard  = errors.New("no voter has told this host the time yet")
	errDisputed = errors.New("the voters' clocks disagree, and no majority decides")
	errJumped   = errors.New("this host's clock has jumped ahead, as after a pause, and no voter " +
		"has answered since")
)

// err returns why the time is unknown at a reading, or nil.
func (s *state) err(r reading) error {
	switch {
	case s.source == unknown:
		return errUnheard
	case s.isDisputed():
		return errDisputed
	case s.source != ownClock && r.skew-s.heard.skew > MaxDoubt && !s.agrees(span{r.skew, r.skew}):
		return errJumped
	}
	return nil
}

// Err returns why the time is unknown, or nil if it is known. It does not wait.
func (c *Clock) Err() error {
	if c == nil {
		return nil
	}
	return c.state.Load().err(c.read())
}

// IsCurrent reports whether Await would return nil at once.
func (c *Clock) IsCurrent() bool {
	if c == nil {
		return true
	}
	s, r := c.state.Load(), c.read()
	return s.isSettled(r) && s.err(r) == nil
}

// IsDisputed reports whether the time is unknown because the voters' clocks disagree.
func (c *Clock) IsDisputed() bool { return c != nil && c.state.Load().isDisputed() }

func (b belief) isDisputed() bool { return b.source == disputed && b.width() > MaxDoubt }

// Await is like Settle, but goes on waiting until the time is known. Its error says why the time is
// still unknown when ctx ends, or Run does.
func (c *Clock) Await(ctx context.Context) error {
	if c == nil {
		return nil
	} else if err := c.Settle(ctx); err != nil {
		return cmp.Or(c.Err(), err)
	}
	for {
		changed, s := c.changed.Wait(), c.state.Load()
		err := s.err(c.read())
		if err == nil || s.ended {
			return err
		} else if s.heard != s.tried { // after a round that has helped, the next one comes soon
			c.askSoon()
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return err
		}
	}
}

// guess is a result of Now while the time was unknown.
type guess struct{ mono, offset time.Duration }

// guessLife is for how long a caller may still use a time that Now has guessed.
const guessLife = time.Minute

// Now returns the time. If that is unknown, it returns why, together with a guess for callers that
// can neither wait nor fail: the earliest clock, but not less than the last agreed time.
func (c *Clock) Now() (time.Time, error) {
	if c == nil {
		return time.Now().Round(0), nil
	}
	s, r := c.state.Load(), c.read()
	lo, hi := s.offsets(r.skew)
	err := s.err(r)
	if err == nil {
		return time.Unix(0, int64(r.mono+hi)), nil
	}
	now := r.mono + lo
	if s.source != agreed && s.floor != 0 && now < s.floor {
		// That clock is behind. And a stored floor is older than the last time that callers got.
		now = max(s.floor, min(s.floor+2*keepEvery, r.mono+hi))
	}
	c.guessed.Store(&guess{r.mono, now - r.mono})
	return time.Unix(0, int64(now)), err
}

// GuessError returns by how much Now was ahead when it last had to guess, or zero if that is long
// ago. The result is negative if Now was behind. Call it when the time is known.
func (c *Clock) GuessError() time.Duration {
	if c == nil {
		return 0
	}
	g := c.guessed.Load()
	if g == nil {
		return 0
	}
	r := c.read()
	if r.mono-g.mono > guessLife {
		c.guessed.CompareAndSwap(g, nil)
		return 0
	}
	_, offset := c.state.Load().offsets(r.skew)
	return g.offset - offset
}

// keepEvery is how often a voter stores the agreed time.
const keepEvery = time.Minute

// Recall tells a new clock the last time that Env.Keep got before a restart. Call it before Run.
func (c *Clock) Recall(unixNano int64) {
	c.publish(func(s *state) { s.floor = limited(unixNano) })
}

// keep passes the agreed time to Env.Keep, if it has moved far enough since the last call.
func (a *asker) keep() {
	s := a.state.Load()
	if a.env.Keep != nil && s.source == agreed && (s.floor-a.kept).Abs() >= keepEvery &&
		a.env.Keep(int64(s.floor)) {
		a.kept = s.floor
	}
}
