package rawqueue

import (
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kverr"
)

const (
	// cancelStep is how many jobs one transaction cancels. So many of the largest jobs fit into
	// the answer to one request.
	cancelStep = 50
	// cancelBytes ends a step whose jobs are this large, because their records repeat them.
	cancelBytes = 8 << 20
)

// CancelLane stops the series of a lane, and cancels all its jobs that have not finished. It
// returns their number. keep is for their records.
//
// The order matters: a series would replace its run, and a job that still lives may die.
func (q Queue) CancelLane(
	ctx context.Context, n *kv.Node, l Lane, keep time.Duration,
) (int, error) {
	c := laneCancel{q: q, n: n, lane: l, keep: keep}
	err := c.stopSeries(ctx)
	for more := true; more && err == nil; {
		more, err = c.cancelAlive(ctx)
	}
	if err == nil {
		err = c.cancelDead(ctx)
	}
	return c.cancelled, kverr.AfterCount(c.stopped+c.cancelled, err)
}

type laneCancel struct {
	q                  Queue
	n                  *kv.Node
	lane               Lane
	keep               time.Duration
	stopped, cancelled int
}

func (c *laneCancel) stopSeries(ctx context.Context) error {
	r := c.n.Reader(ctx, kv.Linearizable())
	for p, err := range c.q.Select(Filter{Lane: c.lane}).Schedules(r) {
		if err == nil {
			err = c.n.Transact(ctx, func(tx *kv.Tx) error { return c.q.StopRepeating(tx, p.Name) })
		}
		if err == nil {
			c.stopped++
		} else if !errors.Is(err, kv.ErrNotFound) {
			return err
		}
	}
	return nil
}

// cancelAlive takes one step. It scans in its transaction, so the last step misses no job that is
// just moving between waiting and running, and none that a handler puts as it ends.
func (c *laneCancel) cancelAlive(ctx context.Context) (more bool, _ error) {
	var count int
	err := c.n.Transact(ctx, func(tx *kv.Tx) (err error) {
		var qkeys []string
		for _, kind := range []string{laneRunning, laneWaiting} {
			for j, err := range c.q.scan(tx, c.lane.in(kind), kv.KeysOnly(), kv.Limit(cancelStep)) {
				if err != nil {
					return err
				}
				qkeys = append(qkeys, j.QueueKey)
			}
		}
		var passed int
		passed, count, err = c.cancelAt(tx, qkeys[:min(len(qkeys), cancelStep)])
		more = len(qkeys) >= cancelStep || passed < len(qkeys) || count < passed
		return err
	})
	if err == nil {
		c.cancelled += count
	}
	return more, err
}

// cancelDead reads the keys of all dead jobs of the queue, because those of a lane share no prefix.
func (c *laneCancel) cancelDead(ctx context.Context) error {
	var qkeys []string
	step := func() error {
		var passed, count int
		err := c.n.Transact(ctx, func(tx *kv.Tx) (err error) {
			passed, count, err = c.cancelAt(tx, qkeys)
			return err
		})
		if err == nil {
			qkeys, c.cancelled = qkeys[passed:], c.cancelled+count
		}
		return err
	}
	for j, err := range c.q.scan(c.n.Reader(ctx, kv.Linearizable()), newDead, kv.KeysOnly()) {
		if err == nil && j.Lane() == c.lane {
			qkeys = append(qkeys, j.QueueKey)
		}
		if err == nil && len(qkeys) == cancelStep {
			err = step()
		}
		if err != nil {
			return err
		}
	}
	for len(qkeys) > 0 {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// cancelAt cancels the jobs at the first of some queue keys. It returns how many of those it has
// passed, and at how many of them a job still was. The end of one job may move another.
func (c *laneCancel) cancelAt(tx *kv.Tx, qkeys []string) (passed, count int, _ error) {
	if _, err := tx.GetMany(c.q.keys(qkeys)); err != nil { // tx keeps them
		return 0, 0, err
	}
	for size := 0; passed < len(qkeys) && size < cancelBytes; passed++ {
		j, err := c.q.read(tx, qkeys[passed])
		if err == nil && j.State() != 0 {
			count++
			size += len(j.Data)
			err = c.q.cancel(tx, j, c.keep)
		}
		if err != nil {
			return 0, 0, err
		}
	}
	return passed, count, nil
}
