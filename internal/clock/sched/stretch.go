package sched

import (
	"context"
	"sync/atomic"
	"time"
)

// turns is how many turns of the scheduler a time-out allows for. A request to the voters, which
// passes the network four times and two disks, takes about half as many.
const turns = 16

// MaxWait is the most to which Stretch lengthens a time-out.
const MaxWait = turns * MaxDelay

// Stretch returns how long to wait for something that takes at most d between quiet processes, if
// the slowest process involved has the given delay.
func Stretch(d, delay time.Duration) time.Duration { return max(d, turns*min(delay, MaxDelay)) }

// Headroom returns the limit on leases that voters set when one of that length is needed. A load
// that has just begun shows only part of its delay.
func Headroom(need time.Duration) time.Duration { return min(4*need, max(need, MaxWait)) }

// WithTimeout is context.WithTimeout with a time that stretches. It calls delay when the time is
// over, so it also allows for a load that begins during the wait. That is why the context has no
// Deadline of its own.
func WithTimeout(
	parent context.Context, d time.Duration, delay func() time.Duration,
) (context.Context, context.CancelFunc) {
	inner, cancel := context.WithCancelCause(parent)
	c := &stretched{Context: parent, inner: inner}
	began := time.Now()
	t := time.AfterFunc(time.Hour, func() {
		if left := Stretch(d, delay()) - time.Since(began); left > 0 && inner.Err() == nil {
			c.timer.Load().Reset(left)
			return
		}
		cancel(context.DeadlineExceeded)
	})
	c.timer.Store(t)
	t.Reset(d)
	return c, func() {
		cancel(nil)
		t.Stop()
	}
}

// stretched ends with inner. It hides inner from package context, so that derived contexts take
// their error from Err.
type stretched struct {
	context.Context
	inner context.Context
	timer atomic.Pointer[time.Timer]
}

func (c *stretched) Done() <-chan struct{} { return c.inner.Done() }

func (c *stretched) Err() error {
	err := c.inner.Err()
	if err != nil && context.Cause(c.inner) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// AfterFunc spares package context a goroutine for each derived context.
func (c *stretched) AfterFunc(f func()) (stop func() bool) { return context.AfterFunc(c.inner, f) }
