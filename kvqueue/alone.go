package kvqueue

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// drainLeases is how many leases a suspect waits for the consumer's other jobs. One of them may
// hang, and one that has run for so long is unlikely to end the process.
const drainLeases = 10

// isolation makes a job run alone in its consumer, if it may be what ends its hosts. The consumer
// claims nothing while its other jobs end, then claims the suspect, and nothing more until that has
// ended. Times are ages of the consumer.
type isolation struct {
	suspect string // the place where it waits
	token   string // the place where it runs
	until   time.Duration
	checkAt time.Duration // when to look whether the suspect still waits
}

// checkSuspect forgets a suspect that has left its place: it was cancelled, or another consumer has
// taken it. The mirror would not tell, because it does not have the jobs that wait in lanes.
func (c *consumer) checkSuspect(ctx context.Context) error {
	i := &c.isolation
	if i.suspect == "" || c.age() < i.checkAt {
		return nil
	}
	i.checkAt = c.age() + patrolEvery
	_, err := c.node.Lookup(ctx, c.store.Key(i.suspect), kv.Linearizable())
	if errors.Is(err, kv.ErrNotFound) {
		*i, err = isolation{}, nil
	}
	return err
}

// isolate is dispatch while there is a suspect. It reports false if there is none.
func (c *consumer) isolate() (next time.Duration, isolates bool) {
	i, left := &c.isolation, c.isolation.until-c.age()
	switch {
	case c.held[i.token] != nil && left > 0:
		return left, true
	case i.suspect == "":
		*i = isolation{}
		return never, false
	case len(c.held) > 0 && left > 0:
		return min(left, i.checkAt-c.age()), true
	}
	o := order{alone: true}
	if l := rawqueue.LaneAt(i.suspect); l != "" {
		o.visits = []rawqueue.Visit{{Rules: c.rules(), Lane: l, Count: 1, Alone: true}}
	} else {
		o.jobs = []*waiter{{place: i.suspect}}
	}
	if c.beginClaim(o) {
		i.suspect = ""
	}
	return never, true
}

// noteSuspects learns from a claim of a suspect that waits, or that is about to run.
func (c *consumer) noteSuspects(r claimResult) {
	patience := drainLeases * min(c.options.Lease, time.Hour)
	if r.suspect != "" {
		c.isolation = isolation{suspect: r.suspect, until: c.age() + patience}
	} else if len(r.taken) > 0 && r.taken[0].IsSuspect() {
		if c.options.Timeout > 0 { // otherwise it is never overdue, but it may hang all the same
			patience = c.overdueAfter()
		}
		c.isolation = isolation{token: r.taken[0].Place, until: c.age() + patience}
	}
}
