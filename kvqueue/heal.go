package kvqueue

import (
	"context"
	"time"

	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
)

// The cluster believes a wrong clock if most voters share it. A consumer then finds times in the
// future, and cannot tell whether the earlier clock was fast or the present one is slow. So it only
// does what is right in both cases:
//
//   - It ends a backoff or a snooze once it has itself run for that long.
//   - It starts a period that has never run, once it has seen that period begin.
//   - It makes a job due that was put without a delay, and shortens a lease to its TTL.
//
// A full pass reads all schedules, and the keys of all jobs that are not due. It happens when a
// consumer starts, when the time jumps, and when an earlier pass has asked for it. Otherwise a busy
// consumer checks 64 schedules a minute, for runs that somebody has deleted by their keys. Each
// pass also checks 16 marks of failing jobs, and goes on while it finds some without a job. These
// marks do not expire, or a long pause would hide the failures.

const (
	// clockEvery is how often a consumer reads the cluster's time, even if nothing happens.
	clockEvery = 5 * time.Second
	// healEvery is how often a consumer checks leases and schedules, while the queue is in use.
	healEvery = time.Minute
)

// healer decides when a consumer looks for what a wrong clock or an operator has left stuck. It
// does no I/O. Its durations are ages of the consumer.
type healer struct {
	last        moment
	steady      moment        // since when the time has run without a jump
	at          time.Duration // no routine pass begins sooner
	fullAt      time.Duration // when the next full pass is due, or never
	cursor      string        // see rawqueue.Healing
	markCursor  string        // likewise
	sawDeletion bool          // a key was deleted since the last pass began
	busy        bool
}

// healed is the end of a pass.
type healed struct {
	rawqueue.Healing
	err error
}

// begin reports whether a pass is due, and returns it. inUse says that jobs are running. The first
// pass is a full one, because a clock may have been ahead before the consumer started.
func (h *healer) begin(now moment, inUse bool) (pass rawqueue.Healing, due bool) {
	if h.last.wall.IsZero() {
		h.steady = now
	} else if h.last.wall.Add(now.age-h.last.age).Sub(now.wall).Abs() > rawqueue.ClockSlack {
		// The time has jumped. The other hosts need a moment to learn that.
		h.steady, h.fullAt = now, now.age+rawqueue.ClockSlack
	}
	pass = rawqueue.Healing{Steady: h.steady.wall, Full: now.age >= h.fullAt, Cursor: h.cursor,
		MarkCursor: h.markCursor}
	h.last = now
	if h.busy || !pass.Full && (now.age < h.at || !h.sawDeletion && !inUse) {
		return pass, false
	} else if pass.Full {
		h.fullAt = never
	}
	h.busy = true
	h.sawDeletion = false
	h.at = now.age + healEvery
	return pass, true
}

// end notes the end of a pass. One that has failed is repeated in full.
func (h *healer) end(pass healed, now moment) {
	h.busy = false
	h.cursor, h.markCursor = pass.Cursor, pass.MarkCursor
	if pass.err != nil {
		h.fullAt = min(h.fullAt, now.age+2*clockEvery)
	} else if !pass.Again.IsZero() {
		// A full pass reads much, so many different pauses must not cause one pass each.
		rest := min(max((now.age-h.steady.age)/2, time.Second), healEvery)
		h.fullAt = min(h.fullAt, now.age+min(max(pass.Again.Sub(now.wall), rest), never/2))
	}
}

// heal begins a pass if it is time for one. It returns how soon to look again.
func (c *consumer) heal(ctx context.Context) time.Duration {
	if hook.NodeOf(c.node).Time().Err() != nil {
		return time.Second // the time is unknown, so Now is only a guess
	}
	now := moment{c.node.Now(), c.age()}
	if pass, due := c.healer.begin(now, len(c.cache.running) > 0); due {
		c.tasks.Go(func() {
			err := c.store.Heal(ctx, c.node, &pass)
			if err != nil {
				c.restAfter(ctx, "heal the queue", err)
			}
			c.healed <- healed{pass, err}
		})
	}
	next := clockEvery
	for _, at := range []time.Duration{c.healer.at, c.healer.fullAt} {
		if at > now.age {
			next = min(next, at-now.age)
		}
	}
	return next
}
