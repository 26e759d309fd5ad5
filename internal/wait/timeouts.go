package wait

import (
	"context"
	"math/bits"
	"sync"
	"time"
)

// Timeouts makes contexts with time-outs, for many short requests with one parent. A context of its
// own would cost each of them a timer, a channel and an entry in the parent. So requests whose
// time-outs end at nearly the same time share one, which ends with the last of them.
type Timeouts struct {
	parent context.Context
	start  time.Time

	mu   sync.Mutex // taken alone
	last *timeout
}

// A time-out is longer than asked for by at most one part in slackShare, and by at most maxSlack.
const (
	slackShare = 64
	maxSlack   = 100 * time.Millisecond
)

type timeout struct {
	ctx     context.Context
	cancel  context.CancelFunc
	release func()
	end     time.Duration // since start
	users   int           // Timeouts.last counts as one
}

// NewTimeouts returns Timeouts. The caller must cancel parent at some time.
func NewTimeouts(parent context.Context) *Timeouts {
	return &Timeouts{parent: parent, start: time.Now()}
}

// After is like context.WithTimeout, but release must be called exactly once, and may leave the
// context running. Without a positive d, there is no time-out.
func (ts *Timeouts) After(d time.Duration) (_ context.Context, release func()) {
	if d <= 0 {
		return ts.parent, func() {}
	}
	if d > time.Hour { // the sums below must not overflow
		return context.WithTimeout(ts.parent, d)
	}
	step := time.Duration(1) << (bits.Len64(uint64(min(max(d/slackShare, 1), maxSlack))) - 1)
	end := (time.Since(ts.start) + d + step - 1) / step * step
	ts.mu.Lock()
	if t := ts.last; t != nil && t.end == end {
		t.users++
		ts.mu.Unlock()
		return t.ctx, t.release
	}
	ts.mu.Unlock()
	t := &timeout{end: end, users: 2}
	t.ctx, t.cancel = context.WithDeadline(ts.parent, ts.start.Add(end))
	t.release = func() { ts.release(t) }
	ts.mu.Lock()
	old := ts.last
	ts.last = t
	ts.mu.Unlock()
	if old != nil {
		old.release()
	}
	return t.ctx, t.release
}

func (ts *Timeouts) release(t *timeout) {
	ts.mu.Lock()
	t.users--
	unused := t.users == 0
	ts.mu.Unlock()
	if unused {
		t.cancel()
	}
}
