package kvqueue

import (
	"context"
	"time"

	"github.com/hessonite/kv"
)

// overdueWithoutTimeout is when a try counts as hung in a queue that has no Timeout. The try goes
// on, because it may be a long job that is sound.
const overdueWithoutTimeout = time.Hour

// overdueAfter returns how long a try may run before it counts as hung. A handler needs a moment to
// return after its context has ended.
func (q *queue) overdueAfter() time.Duration {
	if t := min(q.options.Timeout, never/4); t > 0 { // so that an age can be added
		return t + min(t, 10*time.Second)
	}
	return overdueWithoutTimeout
}

// findOverdue tells of the tries that have become overdue. It returns how soon to look again.
func (c *consumer) findOverdue() time.Duration {
	now := c.age()
	if now < c.overdueAt {
		return c.overdueAt - now
	}
	c.overdueAt = now + c.overdueAfter()
	for token, h := range c.held {
		if at := h.began + c.overdueAfter(); at > now {
			c.overdueAt = min(c.overdueAt, at)
		} else if h.unmark == nil && !h.returned.Load() {
			ctx, cancel := context.WithCancel(context.WithoutCancel(h.session.jobs))
			h.unmark = cancel
			c.tasks.Go(func() {
				c.logOverdue(token)
				c.markOverdue(ctx, c.store.OverdueKey(token))
			})
		}
	}
	return c.overdueAt - now
}

// markOverdue keeps a mark until ctx ends. Errors only hide the mark for a while, or leave it to
// expire.
func (c *consumer) markOverdue(ctx context.Context, key []byte) {
	renew := time.NewTicker(c.options.Lease / 3)
	defer renew.Stop()
	for ctx.Err() == nil {
		_ = c.node.Set(ctx, key, nil, kv.TTL(c.options.Lease), kv.Reserved())
		select {
		case <-renew.C:
		case <-ctx.Done():
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_ = c.node.Delete(ctx, key)
}
