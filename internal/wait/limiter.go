package wait

import (
	"context"
	"sync"
	"time"
)

// Limiter limits bytes to a rate, with a burst of an eighth of a second. A caller that asks for
// more than there is waits for it, in the order of the calls. The nil limiter does not limit.
type Limiter struct {
	rate float64       // bytes a second
	over chan struct{} // closed when the limit is lifted; nil: never

	mu   sync.Mutex
	free time.Time // when everything that was requested will be paid for
}

// NewLimiter returns a limiter, or nil if the rate is not positive.
func NewLimiter(bytesPerSecond int64) *Limiter {
	if bytesPerSecond <= 0 {
		return nil
	}
	return &Limiter{rate: float64(bytesPerSecond)}
}

// Burst is how far ahead of its rate a Limiter lets callers run.
const Burst = 125 * time.Millisecond

// Wait waits until n bytes may pass, or ctx ends.
func (l *Limiter) Wait(ctx context.Context, n int) error {
	return l.WaitAlive(ctx, n, time.Hour, func() error { return nil })
}

// WaitAlive is Wait for a caller whose peer would take silence for a fault. While it waits, it
// calls alive at the given interval. If alive returns an error, WaitAlive returns it.
func (l *Limiter) WaitAlive(
	ctx context.Context, n int, every time.Duration, alive func() error,
) (err error) {
	if l == nil || n <= 0 {
		return nil
	}
	l.mu.Lock()
	now := time.Now()
	if earliest := now.Add(-Burst); l.free.Before(earliest) {
		l.free = earliest
	}
	cost := time.Duration(float64(n) / l.rate * float64(time.Second))
	l.free = l.free.Add(cost)
	d := l.free.Sub(now)
	l.mu.Unlock()
	if d <= 0 {
		return nil
	}
	t, tick := time.NewTimer(d), time.NewTicker(every)
	defer t.Stop()
	defer tick.Stop()
	for err == nil {
		select {
		case <-t.C:
			return nil
		case <-l.over:
			return nil
		case <-tick.C:
			err = alive()
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	l.mu.Lock()
	l.free = l.free.Add(-cost) // what is not sent is not paid for
	l.mu.Unlock()
	return err
}

// Rate returns the limit in bytes a second.
func (l *Limiter) Rate() int64 { return int64(l.rate) }

// Replace returns a limiter with another rate, to take the place of l, which may be nil. Lifting
// the new one also ends the waits at l.
func (l *Limiter) Replace(bytesPerSecond int64) *Limiter {
	next := NewLimiter(bytesPerSecond)
	if l != nil {
		next.over = l.over
	} else {
		next.over = make(chan struct{})
	}
	return next
}

// Lift ends all waits at a limiter that Replace has returned.
func (l *Limiter) Lift() { close(l.over) }
