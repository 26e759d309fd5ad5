package kvqueue

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/rawqueue"
)

// maxBatch is how many of the largest jobs fit into the answer to one GetMany.
const maxBatch = kv.MaxValueSize/MaxJobSize - 4

// order says what to claim.
type order struct {
	jobs  []*waiter
	alone bool // see isolation
}

type claimResult struct {
	order
	rawqueue.Taken
	session *session
}

// dispatch begins a claim, if workers are free and jobs are due. It returns how soon to look again,
// or never if an event will tell.
func (c *consumer) dispatch() time.Duration {
	s, free := c.session, min(c.workers-len(c.held), maxBatch)
	if c.claiming || free == 0 || c.mirror.paused {
		return never
	}
	if next, isolates := c.isolate(); isolates {
		return next
	}
	now := moment{hook.NodeOf(c.node).Earliest(), c.age()}
	chosen, next := c.mirror.choose(c.mirror.shareOf(s.id, c.workers), free, now)
	if len(chosen) == 0 {
		return next
	} else if !c.beginClaim(order{jobs: chosen}) {
		giveBack(chosen)
	}
	return never
}

// beginClaim reports false if the session must get its short lease first.
func (c *consumer) beginClaim(o order) bool {
	s := c.session
	if !s.hold(len(o.jobs)) {
		return false
	}
	c.claiming, c.sequence = true, c.sequence+1
	claim := rawqueue.Claim{Consumer: s.id, Number: c.sequence}
	c.tasks.Go(func() { c.claimed <- claimResult{o, c.claim(s, claim, o), s} })
	return true
}

func giveBack(jobs []*waiter) {
	for _, w := range jobs {
		w.taken = false
	}
}

// claim moves waiting jobs to running keys of a session, in one transaction. An orderly stop waits
// for it, or its jobs would count as lost.
func (c *consumer) claim(s *session, claim rawqueue.Claim, o order) (taken rawqueue.Taken) {
	ctx, cancel := c.toFinish(s)
	defer cancel()
	places := make([]string, len(o.jobs))
	for i, w := range o.jobs {
		places[i] = w.place
	}
	c.claims.Add(int64(len(places)))
	err := c.node.Transact(ctx, func(tx *kv.Tx) (err error) {
		taken, err = c.store.Take(tx, claim, places, o.alone)
		return err
	})
	if err != nil {
		// If it has committed all the same, the watch shows the jobs, and patrol returns them.
		c.restAfter(s.jobs, "claim jobs", err)
		return rawqueue.Taken{}
	}
	return taken
}

// start gives the jobs of a claim to workers.
func (c *consumer) start(r claimResult) {
	c.claiming = false
	giveBack(r.jobs[r.Handled:])
	r.session.release(len(r.jobs) - len(r.Jobs))
	c.noteSuspects(r)
	for _, job := range r.Jobs {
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
