package kvqueue

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/rawqueue"
)

// startRescue begins to take back the jobs that nobody works on. It returns how soon to look again.
func (c *consumer) startRescue(ctx context.Context) time.Duration {
	now := c.age()
	if len(c.cache.running) == 0 || c.rescuing {
		return never
	} else if now < c.rescueAt {
		return c.rescueAt - now
	}
	c.rescueAt = now + rescueEvery
	self := c.session.id
	underWay := rawqueue.Claim{Consumer: self, Number: c.sequence} // its jobs are not held yet
	orphans := c.cache.orphans(self, rescueEvery, func(token string) bool {
		return c.held[token] != nil || c.claiming && rawqueue.ClaimOf(token) == underWay
	})
	if len(orphans) > 0 {
		c.rescuing = true
		c.tasks.Go(func() {
			defer signal(c.rescued)
			for _, token := range orphans {
				if err := c.rescue(ctx, token, self); err != nil {
					c.restAfter(ctx, "take a job back", err)
					return
				}
			}
		})
	}
	return rescueEvery
}

// rescue takes one job back, unless its session has a lease after all.
func (c *consumer) rescue(ctx context.Context, token, self string) error {
	var dead bool
	err := c.node.Transact(ctx, func(tx *kv.Tx) (err error) {
		dead = false
		o := rawqueue.Outcome{Verdict: rawqueue.Released}
		if holder := rawqueue.ClaimOf(token).Consumer; holder != self {
			o.Verdict = rawqueue.Lost
			_, err = tx.Get(c.store.Key(rawqueue.Consumers + holder))
			if !errors.Is(err, kv.ErrNotFound) {
				return err
			}
		}
		dead, err = c.settle(tx, token, o)
		return err
	})
	if errors.Is(err, ErrLeaseLost) {
		return nil
	} else if err == nil && dead {
		c.logDeath(token)
	}
	return err
}
