package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/clock/sched"
	"github.com/hessonite/kv/internal/wait"
)

// closeTimeout is how long Close waits for one write. A voter's writes are small.
const closeTimeout = 3 * time.Second

// Close closes the coordinator. Close the node that uses it first, and the transport after it.
// Close is idempotent.
//
// If the voter's disk takes nothing for 3 s, or for longer if the process is starved, Close returns
// ErrDisk. The voter is silent by then. Its directory stays locked, and some goroutines stay, until
// the disk answers or the process ends.
func (c *Coordinator) Close() error {
	c.ending.Do(func() {
		if c.raft() != nil {
			c.raft().HandOver()
		}
		c.views.Close()
		c.cancel()
		job := wait.Start(c.end)
		if c.store == nil || job.Advances(c.closeLimit, c.closeSteps) {
			c.endErr = job.Err()
			return
		}
		c.layer.Silence()
		c.endErr = job.GiveUp(fmt.Errorf("%w: it has taken nothing for %v; %s stays locked until "+
			"the disk answers, or the process ends", ErrDisk, closeTimeout, c.opts.Dir))
	})
	return c.endErr
}

// closeLimit returns how long Close waits without a further write. A leader without a majority
// waits for no disk: it answers its calls only when it steps down. Its time-out may have been
// stretched.
func (c *Coordinator) closeLimit() time.Duration {
	limit := sched.Stretch(closeTimeout, c.Delays().Own)
	if _, writes := c.store.WritingSince(); !writes && c.raft().IsLeader() {
		return max(limit, 2*sched.MaxWait)
	}
	return limit
}

// closeSteps returns a number that changes with each write to the log, and when a leader steps
// down.
func (c *Coordinator) closeSteps() uint64 {
	began, writes := c.store.WritingSince()
	if !writes && c.raft().IsLeader() {
		return 1
	}
	return uint64(clock.Monotonic(began))
}

// end waits for all parts of the coordinator. It may wait for the disk for ever.
func (c *Coordinator) end() error {
	c.remove()
	c.polls.remove()
	var err error
	if c.raft() != nil {
		err = c.raft().Close()
	}
	c.wg.Wait()
	return errors.Join(err, c.closeStore())
}

func (c *Coordinator) closeStore() error {
	if c.store == nil {
		return nil
	}
	return c.store.Close()
}
