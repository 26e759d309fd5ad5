package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/hessonite/kv/internal/sched"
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
		limit := func() time.Duration { return sched.Stretch(closeTimeout, c.Delays().Own) }
		job := wait.Start(c.end)
		if c.store == nil || job.Advances(limit, c.lastWrite) {
			c.endErr = job.Err()
			return
		}
		c.layer.Silence()
		c.endErr = job.GiveUp(fmt.Errorf("%w: it has taken nothing for %v; %s stays locked until "+
			"the disk answers, or the process ends", ErrDisk, closeTimeout, c.opts.Dir))
	})
	return c.endErr
}

// lastWrite returns a number that changes with each write to the log.
func (c *Coordinator) lastWrite() uint64 {
	began, _ := c.store.WritingSince()
	return uint64(began.UnixNano())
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
