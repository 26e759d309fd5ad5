package kvqueue

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/hessonite/kv"
)

// maxBatch is how many of the largest jobs fit into the answer to one GetMany.
const maxBatch = kv.MaxValueSize/MaxJobSize - 4

// claimBytes is how much one claim moves before it leaves the rest to the next.
const claimBytes = 4 << 20

type claimResult struct {
	session *session
	chosen  []*waiter
	left    []*waiter // those of them that may still wait
	jobs    []claimed
}

// dispatch begins a claim, if workers are free and jobs are due. It returns when to look again, or
// the zero time if an event will tell.
func (c *consumer) dispatch() time.Time {
	s, free := c.session, min(c.workers-len(c.held), maxBatch)
	if c.claiming || free == 0 {
		return time.Time{}
	}
	chosen, next := c.mirror.choose(c.mirror.shareOf(s.id, c.workers), free, time.Now())
	if len(chosen) == 0 {
		return next
	} else if !s.hold(len(chosen)) {
		giveBack(chosen)
		return time.Time{}
	}
	c.claiming, c.sequence = true, c.sequence+1
	sequence := c.sequence
	c.tasks.Go(func() { c.claimed <- c.claim(s, sequence, chosen) })
	return time.Time{}
}

func giveBack(jobs []*waiter) {
	for _, w := range jobs {
		w.taken = false
	}
}

// claim moves waiting jobs to running keys of a session, in one transaction. An orderly stop waits
// for it, or its jobs would count as lost.
func (c *consumer) claim(s *session, sequence uint64, chosen []*waiter) claimResult {
	ctx, cancel := c.toFinish(s)
	defer cancel()
	keys := make([][]byte, len(chosen))
	for i, w := range chosen {
		keys[i] = c.keys.key(waiting, w.name)
	}
	c.claims.Add(int64(len(keys)))
	r := claimResult{session: s, chosen: chosen}
	err := c.node.Transact(ctx, func(tx *kv.Tx) error {
		items, err := tx.GetMany(keys)
		r.jobs, r.left = nil, nil
		size := 0
		for i, it := range items {
			if size > claimBytes {
				r.left = chosen[i:]
				break
			} else if it.Exists() {
				job := claimed{runningName(s.id, sequence, idOf(chosen[i].name)), it.Value}
				tx.Delete(it.Key)
				tx.Set(c.keys.key(running, job.token), it.Value)
				r.jobs, size = append(r.jobs, job), size+len(it.Value)
			}
		}
		return err
	})
	if err != nil {
		// If it has committed all the same, the watch shows the jobs, and patrol returns them.
		r.jobs, r.left = nil, chosen
		c.restAfter(s.jobs, "claim jobs", err)
	}
	return r
}

// start gives the jobs of a claim to workers.
func (c *consumer) start(r claimResult) {
	c.claiming = false
	giveBack(r.left)
	r.session.release(len(r.chosen) - len(r.jobs))
	for _, job := range r.jobs {
		c.held[job.token] = r.session
		c.tasks.Go(func() { c.work(r.session, job) })
	}
}

// patrol begins to take back the jobs that nobody works on. It returns when to look again.
func (c *consumer) patrol(ctx context.Context) time.Time {
	now := time.Now()
	if len(c.mirror.running) == 0 || c.rescuing {
		return time.Time{}
	} else if now.Before(c.patrolAt) {
		return c.patrolAt
	}
	c.patrolAt = now.Add(patrolEvery)
	self := c.session.id
	underWay := fmt.Sprintf("%s/%d/", self, c.sequence) // the jobs of that claim are not held yet
	strays := c.mirror.strays(self, now.Add(-patrolEvery), func(token string) bool {
		return c.held[token] != nil || c.claiming && strings.HasPrefix(token, underWay)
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
	return c.patrolAt
}

// rescue takes one job back, unless its session has a lease after all.
func (c *consumer) rescue(ctx context.Context, token, self string) error {
	err := c.node.Transact(ctx, func(tx *kv.Tx) error {
		if consumerOf(token) == self {
			return c.settle(tx, token, outcome{verdict: released})
		}
		_, err := tx.Get(c.keys.key(consumers, consumerOf(token)))
		if errors.Is(err, kv.ErrNotFound) {
			return c.settle(tx, token, outcome{verdict: lost})
		}
		return err
	})
	if errors.Is(err, ErrLeaseLost) {
		return nil
	}
	return err
}
