package consensus

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/sched"
)

// Delays implements cluster.DelayReporter, with what the transport reports.
func (c *Coordinator) Delays() cluster.Delays { return cluster.DelaysOf(c.opts.Transport) }

// delay returns the longest scheduling delay of this process and of the voters.
func (c *Coordinator) delay() time.Duration {
	d := c.Delays()
	longest := d.Own
	if len(d.Hosts) > 0 {
		for _, p := range c.known() {
			longest = max(longest, d.With(cluster.NodeID(p.ID)))
		}
	}
	return longest
}

// stretch returns a time-out for an exchange with the voters.
func (c *Coordinator) stretch(d time.Duration) time.Duration { return sched.Stretch(d, c.delay()) }

// stepTimeout returns how long one step among voters may take before it counts as failed.
func (c *Coordinator) stepTimeout() time.Duration { return c.stretch(4 * c.opts.Timing.Heartbeat) }

// silenceTimeout returns how long another coordinator may be silent while it is asked, before it
// counts as dead: one lease, but not less than voters take to notice that their leader is gone.
func (c *Coordinator) silenceTimeout() time.Duration {
	return c.stretch(max(c.opts.Cluster.Lease, 2*c.opts.Timing.Heartbeat))
}
