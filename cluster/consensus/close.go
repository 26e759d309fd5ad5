package consensus

import (
	"errors"
)

// Close closes the coordinator. Close the node that uses it first, and the transport after it.
// Close is idempotent.
func (c *Coordinator) Close() error {
	c.ending.Do(func() {
		if c.raft() != nil {
			c.raft().HandOver()
		}
		c.views.Close()
		c.cancel()
		c.remove()
		c.polls.remove()
		var errs []error
		if c.raft() != nil {
			errs = append(errs, c.raft().Close())
		}
		c.wg.Wait()
		c.endErr = errors.Join(append(errs, c.closeStore())...)
	})
	return c.endErr
}

func (c *Coordinator) closeStore() error {
	if c.store == nil {
		return nil
	}
	return c.store.Close()
}
