package consensus

import (
	"time"

	"github.com/hessonite/kv/internal/sched"
)

// A disk may hang, so that a write neither fails nor ends. Raft's main loop then waits for it, but
// its heartbeats come from other goroutines: the others would go on following a leader that decides
// nothing, and a follower would go on showing its old view. So a voter whose write takes too long
// counts as silent until the write ends. It sends nothing to other voters, answers as if it did not
// lead, and watches the view of another voter. Raft bears lost messages at any time.

// stalls reports whether a write to this voter's log has taken too long, and goes on.
func (c *Coordinator) stalls() bool {
	if c.store == nil {
		return false
	}
	began := c.store.began.Load()
	return began != 0 &&
		time.Since(time.Unix(0, began)) >= sched.Stretch(2*c.opts.Timing.Heartbeat, c.Delays().Own)
}

// leads returns the state of this voter's leadership, or nil if it does not lead, or cannot.
func (c *Coordinator) leads() *leadership {
	if c.stalls() {
		return nil
	}
	return c.leading.Load()
}
