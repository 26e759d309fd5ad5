package kvqueue

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// maxClaimSize is how many of the largest jobs fit into the answer to one GetMany.
const maxClaimSize = kv.MaxValueSize/MaxJobSize - 4

// maxBatchSize limits consumer.batchSize, and so how much longer it makes a round of the lanes.
const maxBatchSize = 8

// claimPlan says what to claim.
type claimPlan struct {
	jobs     []*waiter
	entries  []*waiter          // of the run queue
	dequeues []rawqueue.Dequeue // one for each of those
}

// size returns how many jobs the plan may bring.
func (o claimPlan) size() int {
	size := len(o.jobs)
	for _, v := range o.dequeues {
		size += v.Count
	}
	return size
}

type claimResult struct {
	claimPlan
	session *session
	taken   []rawqueue.Job
	left    []*waiter // the jobs and entries of the plan that may still wait
	long    int       // how many of the dequeued lanes have further jobs to start
}

// dispatch begins a claim, if workers are free and jobs are due. It returns how soon to look again,
// or never if an event will tell.
func (c *consumer) dispatch() time.Duration {
	free := min(c.workers-len(c.held), maxClaimSize)
	if c.claiming || free == 0 || c.cache.paused {
		return never
	}
	o, next := c.choose(free)
	if o.size() == 0 {
		return next
	} else if !c.beginClaim(o) {
		giveBack(o.jobs)
		giveBack(o.entries)
	}
	return never
}

// choose divides the free workers among the first lanes of the run queue. The jobs without a lane
// count as one more, whose position only this consumer knows.
func (c *consumer) choose(free int) (o claimPlan, next time.Duration) {
	m, rules := c.cache, c.rules()
	s, now := m.shareOf(c.session.id, c.workers), moment{rules.Now, c.age()}
	if c.plainClaimed.After(now.wall) { // the time has stepped back
		c.plainClaimed = now.wall
	}
	lanes := max(1, free/c.batchSize)
	o.entries, next = m.entries.choose(s, lanes, now)
	if len(o.entries) < lanes || c.plainClaimed.Before(o.entries[0].due) {
		jobs, soon := m.choose(s, max(1, free/(len(o.entries)+1)), now)
		o.jobs, next = jobs, min(next, soon)
		if len(jobs) > 0 {
			c.plainClaimed, free = now.wall, free-len(jobs)
		}
	}
	if len(o.entries) > free {
		giveBack(o.entries[free:])
		o.entries = o.entries[:free]
	}
	for _, entry := range o.entries {
		o.dequeues = append(o.dequeues, rawqueue.Dequeue{Rules: rules,
			Lane: rawqueue.LaneAt(entry.qkey), Entry: entry.qkey, Count: free / len(o.entries)})
	}
	return o, next
}

// beginClaim reports false if the session must get its short lease first.
func (c *consumer) beginClaim(o claimPlan) bool {
	s := c.session
	if !s.hold(o.size()) {
		return false
	}
	c.claiming, c.sequence = true, rawqueue.NextClaimNumber(c.sequence, c.node.Now())
	claim := rawqueue.Claim{Consumer: s.id, Number: c.sequence}
	c.tasks.Go(func() { c.claimed <- c.claim(s, claim, o) })
	return true
}

func giveBack(jobs []*waiter) {
	for _, w := range jobs {
		w.taken = false
	}
}

// claim moves waiting jobs to running keys of a session: in one transaction for each lane, and one
// for the jobs without a lane. An orderly stop waits for it, or its jobs would count as lost.
func (c *consumer) claim(s *session, claim rawqueue.Claim, o claimPlan) claimResult {
	ctx, cancel := c.toFinish(s)
	defer cancel()
	last := len(o.dequeues)
	taken, errs := make([]rawqueue.Taken, last+1), make([]error, last+1)
	transact := func(i int, f func(*kv.Tx) (rawqueue.Taken, error)) {
		errs[i] = c.node.Transact(ctx, func(tx *kv.Tx) (err error) {
			taken[i], err = f(tx)
			return err
		})
		if errs[i] != nil {
			// If it has committed all the same, the watch shows the jobs, and a rescue returns
			// them.
			taken[i] = rawqueue.Taken{}
		}
	}
	var dequeues sync.WaitGroup
	for i, v := range o.dequeues {
		dequeues.Go(func() {
			transact(i, func(tx *kv.Tx) (rawqueue.Taken, error) {
				return c.store.Dequeue(tx, claim, v)
			})
		})
	}
	if len(o.jobs) > 0 {
		qkeys := make([]string, len(o.jobs))
		for i, w := range o.jobs {
			qkeys[i] = w.qkey
		}
		c.claims.Add(int64(len(qkeys)))
		transact(last, func(tx *kv.Tx) (rawqueue.Taken, error) {
			return c.store.Take(tx, claim, qkeys)
		})
	}
	dequeues.Wait()
	r := claimResult{claimPlan: o, session: s, left: slices.Clone(o.jobs[taken[last].Handled:])}
	for i, t := range taken {
		r.taken = append(r.taken, t.Jobs...)
		if i < len(o.entries) && errs[i] != nil {
			r.left = append(r.left, o.entries[i])
		} else if t.More {
			r.long++
		}
	}
	// New jobs would add to an overload, so they wait longer than endings and renewals do.
	if err := cmp.Or(errs...); err != nil && len(r.taken) == 0 &&
		c.restAfter(s.jobs, "claim jobs", err) && errors.Is(err, kv.ErrOverloaded) {
		sleep(s.jobs, overloadPause())
	}
	return r
}

// start gives the jobs of a claim to workers.
func (c *consumer) start(r claimResult) {
	c.claiming = false
	giveBack(r.left)
	r.session.release(r.size() - len(r.taken))
	if 2*r.long > len(r.dequeues) {
		c.batchSize = min(2*c.batchSize, maxBatchSize)
	} else {
		c.batchSize = max(c.batchSize/2, 1)
	}
	for _, job := range r.taken {
		ctx, cancel := context.WithCancelCause(r.session.jobs)
		h := &held{session: r.session, cancel: cancel, began: c.age()}
		c.held[job.QueueKey] = h
		c.tellCancelled(job.QueueKey)
		c.tasks.Go(func() { c.work(ctx, h, job) })
	}
}
