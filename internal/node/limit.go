package node

import (
	"context"
	"sync"
	"time"
)

// limiter limits bytes to a rate, with a burst of an eighth of a second. A caller that asks for
// more than there is waits for it, in the order of the calls. The nil limiter does not limit.
type limiter struct {
	rate float64       // bytes a second
	over chan struct{} // closed when the limit is lifted; nil: never

	mu   sync.Mutex
	free time.Time // when everything that was requested will be paid for
}

func newLimiter(bytesPerSecond int64) *limiter {
	if bytesPerSecond <= 0 {
		return nil
	}
	return &limiter{rate: float64(bytesPerSecond)}
}

const limitBurst = 125 * time.Millisecond

func (l *limiter) wait(ctx context.Context, n int) error {
	return l.waitAlive(ctx, n, time.Hour, func() error { return nil })
}

// waitAlive is wait for a caller whose peer would take silence for a fault. While it waits, it
// calls alive at the given interval. If alive returns an error, waitAlive returns it.
func (l *limiter) waitAlive(ctx context.Context, n int, every time.Duration, alive func() error) (err error) {
	if l == nil || n <= 0 {
		return nil
	}
	l.mu.Lock()
	now := time.Now()
	if earliest := now.Add(-limitBurst); l.free.Before(earliest) {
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

// Budget limits the syncs of several nodes together, in each direction.
type Budget struct{ send, receive *limiter }

// NewBudget returns a budget of that many bytes a second. 0 means no limit.
func NewBudget(bytesPerSecond int64) *Budget {
	return &Budget{newLimiter(bytesPerSecond), newLimiter(bytesPerSecond)}
}

// limits returns the limiters of a node: those that it shares, or else its own.
func (c *Config) limits() (send, receive *limiter) {
	b := c.Budget
	if b == nil {
		b = NewBudget(c.SyncBytesPerSecond)
	}
	return b.send, b.receive
}
