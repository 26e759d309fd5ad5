package kvqueue

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv/internal/rawqueue"
)

const (
	// clockEvery is how often a consumer reads the cluster's time, even if nothing happens.
	clockEvery = 5 * time.Second
	// healEvery is how often a consumer checks leases and schedules, while the queue is in use.
	healEvery = time.Minute
)

// healer decides when a consumer looks for what a wrong clock or an operator has left stuck. It
// does no I/O. Its times are ages of the consumer.
type healer struct {
	last    moment
	at      time.Duration // no healing begins sooner
	stirred bool          // a key was deleted since the last healing began
	jobs    bool          // the next healing must look at the waiting jobs too
	busy    bool
}

// newHealer begins with a full healing: a clock may have been ahead before the consumer started.
func newHealer() healer { return healer{jobs: true} }

// begins reports whether to heal now, and whether the jobs too. inUse says that jobs are running.
func (h *healer) begins(now moment, inUse bool) (begins, jobs bool) {
	if h.last.wall.Add(now.age-h.last.age).Sub(now.wall) > rawqueue.ClockSlack {
		// The time has stepped back. The other hosts need a moment to learn that.
		h.jobs, h.at = true, now.age+rawqueue.ClockSlack
	}
	if h.last = now; h.busy || now.age < h.at || !h.jobs && !h.stirred && !inUse {
		return false, false
	}
	jobs = h.jobs
	h.busy, h.stirred, h.jobs, h.at = true, false, false, now.age+healEvery
	return true, jobs
}

// ended notes the end of a healing. One that has failed is repeated in full.
func (h *healer) ended(err error, age time.Duration) {
	if h.busy = false; err != nil {
		h.jobs, h.at = true, age+2*clockEvery
	}
}

// heal begins a healing if it is time for one. It returns how soon to look again.
func (c *consumer) heal(ctx context.Context) time.Duration {
	now := moment{c.node.Now(), c.age()}
	if begins, jobs := c.healer.begins(now, len(c.mirror.running) > 0); begins {
		c.tasks.Go(func() {
			err := errors.Join(c.store.HealLeases(ctx, c.node), c.store.HealSeries(ctx, c.node))
			if jobs {
				err = errors.Join(err, c.store.HealJobs(ctx, c.node))
			}
			if err != nil {
				c.restAfter(ctx, "heal the queue", err)
			}
			c.healed <- err
		})
	}
	if left := c.healer.at - now.age; left > 0 {
		return min(left, clockEvery)
	}
	return clockEvery
}
