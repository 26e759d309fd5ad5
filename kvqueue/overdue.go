package kvqueue

import (
	"context"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// overdueAfter returns how long a try may run before it counts as hung. A handler needs a moment to
// return after its context has ended.
func (q *queue) overdueAfter() time.Duration {
	if t := q.options.Timeout; t > 0 && t < never/2 {
		return t + min(t, 10*time.Second)
	}
	return never / 2 // so that an age can be added
}

// watchOverdue makes a try show in Stats while it is overdue. Call stop when it has ended.
func (c *consumer) watchOverdue(s *session, job rawqueue.Job) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(s.jobs))
	over := make(chan struct{})
	timer := time.AfterFunc(c.overdueAfter(), func() {
		defer close(over)
		c.options.Logger.Warn("a job still runs after its Timeout", "job", job.ID())
		c.markOverdue(ctx, c.store.OverdueKey(job.QueueKey))
	})
	return func() {
		if cancel(); !timer.Stop() {
			<-over
		}
	}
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
