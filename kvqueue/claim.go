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

// maxBatch is how many of the largest jobs fit into the answer to one GetMany.
const maxBatch = kv.MaxValueSize/MaxJobSize - 4

// maxHelping limits consumer.helping, and so how much longer it makes a round of the lanes.
const maxHelping = 8

// order says what to claim.
type order struct {
	jobs   []*waiter
	turns  []*waiter        // of lanes
	visits []rawqueue.Visit // one for each of those
}

// size returns how many jobs the order may bring.
func (o order) size() int {
	size := len(o.jobs)
	for _, v := range o.visits {
		size += v.Count
	}
	return size
}

type claimResult struct {
	order
	session *session
	taken   []rawqueue.Job
	left    []*waiter // the jobs and turns of the order that may still wait
	long    int       // how many of the visited lanes have further jobs to start
}

// dispatch begins a claim, if workers are free and jobs are due. It returns how soon to look again,
// or never if an event will tell.
func (c *consumer) dispatch() time.Duration {
	free := min(c.workers-len(c.held), maxBatch)
	if c.claiming || free == 0 || c.mirror.paused {
		return never
	}
	o, next := c.choose(free)
	if o.size() == 0 {
		return next
	} else if !c.beginClaim(o) {
		giveBack(o.jobs)
		giveBack(o.turns)
	}
	return never
}

// choose divides the free workers among the lanes whose turn it is. The jobs without a lane count
// as one more, whose turn only this consumer knows.
func (c *consumer) choose(free int) (o order, next time.Duration) {
	m, rules := c.mirror, c.rules()
	s, now := m.shareOf(c.session.id, c.workers), moment{rules.Now, c.age()}
	if c.plainTurn.After(now.wall) { // the time has stepped back
		c.plainTurn = now.wall
	}
	lanes := max(1, free/c.helping)
	o.turns, next = m.turns.choose(s, lanes, now)
	if len(o.turns) < lanes || c.plainTurn.Before(o.turns[0].due) {
		jobs, soon := m.choose(s, max(1, free/(len(o.turns)+1)), now)
		if o.jobs, next = jobs, min(next, soon); len(jobs) > 0 {
			c.plainTurn, free = now.wall, free-len(jobs)
		}
	}
	if len(o.turns) > free {
		giveBack(o.turns[free:])
		o.turns = o.turns[:free]
	}
	for _, turn := range o.turns {
		o.visits = append(o.visits, rawqueue.Visit{Rules: rules, Lane: rawqueue.LaneAt(turn.place),
			Turn: turn.place, Count: free / len(o.turns)})
	}
	return o, next
}

// beginClaim reports false if the session must get its short lease first.
func (c *consumer) beginClaim(o order) bool {
	s := c.session
	if !s.hold(o.size()) {
		return false
	}
	c.claiming, c.sequence = true, c.sequence+1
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
func (c *consumer) claim(s *session, claim rawqueue.Claim, o order) claimResult {
	ctx, cancel := c.toFinish(s)
	defer cancel()
	last := len(o.visits)
	taken, errs := make([]rawqueue.Taken, last+1), make([]error, last+1)
	transact := func(i int, f func(*kv.Tx) (rawqueue.Taken, error)) {
		errs[i] = c.node.Transact(ctx, func(tx *kv.Tx) (err error) {
			taken[i], err = f(tx)
			return err
		})
		if errs[i] != nil {
			// If it has committed all the same, the watch shows the jobs, and patrol returns them.
			taken[i] = rawqueue.Taken{}
		}
	}
	var visits sync.WaitGroup
	for i, v := range o.visits {
		visits.Go(func() {
			transact(i, func(tx *kv.Tx) (rawqueue.Taken, error) {
				return c.store.Visit(tx, claim, v)
			})
		})
	}
	if len(o.jobs) > 0 {
		places := make([]string, len(o.jobs))
		for i, w := range o.jobs {
			places[i] = w.place
		}
		c.claims.Add(int64(len(places)))
		transact(last, func(tx *kv.Tx) (rawqueue.Taken, error) {
			return c.store.Take(tx, claim, places)
		})
	}
	visits.Wait()
	r := claimResult{order: o, session: s, left: slices.Clone(o.jobs[taken[last].Handled:])}
	for i, t := range taken {
		r.taken = append(r.taken, t.Jobs...)
		if i < len(o.turns) && errs[i] != nil {
			r.left = append(r.left, o.turns[i])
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
	if 2*r.long > len(r.visits) {
		c.helping = min(2*c.helping, maxHelping)
	} else {
		c.helping = max(c.helping/2, 1)
	}
	for _, job := range r.taken {
		ctx, cancel := context.WithCancelCause(r.session.jobs)
		c.held[job.Place] = &held{r.session, cancel}
		c.tellCancelled(job.Place)
		c.tasks.Go(func() { c.work(ctx, r.session, job) })
	}
}

// patrol begins to take back the jobs that nobody works on. It returns how soon to look again.
func (c *consumer) patrol(ctx context.Context) time.Duration {
	now := c.age()
	if len(c.mirror.running) == 0 || c.rescuing {
		return never
	} else if now < c.patrolAt {
		return c.patrolAt - now
	}
	c.patrolAt = now + patrolEvery
	self := c.session.id
	underWay := rawqueue.Claim{Consumer: self, Number: c.sequence} // its jobs are not held yet
	strays := c.mirror.strays(self, patrolEvery, func(token string) bool {
		return c.held[token] != nil || c.claiming && rawqueue.ClaimOf(token) == underWay
	})
	if len(strays) > 0 {
		c.rescuing = true
		c.tasks.Go(func() {
			defer signal(c.rescued)
			for _, token := range strays {
				if err := c.rescue(ctx, token, self); err != nil {
					c.restAfter(ctx, "take a job back", err)
					return
				}
			}
		})
	}
	return patrolEvery
}

// rescue takes one job back, unless its session has a lease after all.
func (c *consumer) rescue(ctx context.Context, token, self string) error {
	err := c.node.Transact(ctx, func(tx *kv.Tx) error {
		holder := rawqueue.ClaimOf(token).Consumer
		if holder == self {
			return c.settle(tx, token, rawqueue.Outcome{Verdict: rawqueue.Released})
		}
		_, err := tx.Get(c.store.Key(rawqueue.Consumers + holder))
		if errors.Is(err, kv.ErrNotFound) {
			return c.settle(tx, token, rawqueue.Outcome{Verdict: rawqueue.Lost})
		}
		return err
	})
	if errors.Is(err, ErrLeaseLost) {
		return nil
	}
	return err
}
