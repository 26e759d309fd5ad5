package consensus

import (
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus/internal/serverid"
	"github.com/hessonite/kv/internal/clock/sched"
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

// majorityDelay returns the longest scheduling delay within the quickest majority that has this
// voter in it. A decision does not wait for the others.
func (c *Coordinator) majorityDelay() time.Duration {
	d := c.Delays()
	if len(d.Hosts) == 0 {
		return d.Own
	}
	var answering []time.Duration
	voters := 0
	for _, s := range c.raft().Servers() {
		if !s.Votes {
			continue
		}
		voters++
		if c.isUp(s.ID) {
			answering = append(answering, d.With(cluster.NodeID(s.ID.Node())))
		}
	}
	if len(answering) <= voters/2 {
		return c.delay()
	}
	slices.Sort(answering)
	return answering[voters/2]
}

// isUp reports whether a voter is this one, or has answered it lately.
func (c *Coordinator) isUp(id serverid.ID) bool {
	if c.raft().IsLeader() {
		return id.Node() == c.opts.ID || c.raft().Reachable(id)
	}
	_, marked := c.marked.Load(id.Node())
	return id.Node() == c.opts.ID || marked
}

// electionTimeout returns how long this voter waits for a leader, or as a candidate for votes. An
// election takes several writes in a row, so the time grows with them. That also keeps a voter with
// a slow disk from standing for election while a quicker one can.
func (c *Coordinator) electionTimeout() time.Duration {
	if c.soleWait() > 0 { // it must not vary, because Raft acts at once when it gets shorter
		return c.listeningTime()
	}
	timeout := sched.Stretch(c.opts.Timing.Heartbeat, c.majorityDelay())
	if c.store == nil {
		return timeout
	}
	write := c.store.WriteTime() - sched.Stretch(0, c.Delays().Own)/4 // without its turns
	return max(timeout, min(electionWrites*write, cluster.MaxFittedLease))
}

// electionWrites is how many writes an election may take: three of the candidate, three of a voter,
// and some room.
const electionWrites = 8

// stretch returns a time-out for an exchange with the voters.
func (c *Coordinator) stretch(d time.Duration) time.Duration { return sched.Stretch(d, c.delay()) }

// stepTimeout returns how long one step among voters may take before it counts as failed.
func (c *Coordinator) stepTimeout() time.Duration { return c.stretch(4 * c.opts.Timing.Heartbeat) }

// silenceTimeout returns how long another coordinator may be silent while it is asked, before it
// counts as dead: one lease, but not less than voters take to notice that their leader is gone.
func (c *Coordinator) silenceTimeout() time.Duration {
	return c.stretch(max(c.opts.Cluster.Lease, 2*c.opts.Timing.Heartbeat))
}
