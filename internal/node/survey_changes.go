package node

import (
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/replica"
)

const keptChanges = 8

// changes remembers the last changes of primary in this node's group. Replicas remember them too,
// because the new primary may be the next to die.
type changes struct {
	// Only the driver uses these two: the latest epoch of the view, and the one before it.
	this, last tenure

	mu   sync.Mutex
	list []change
}

type change struct {
	survey.Change
	at time.Time
}

// tenure is what this node has seen of one epoch.
type tenure struct {
	group   cluster.GroupID
	epoch   cluster.Epoch
	primary cluster.NodeID
	process cluster.Incarnation
	end     cluster.Transition
	ending  time.Time // when end was first seen
	lost    time.Time // the primary's last sign of life, if this node has followed it
}

// observe records the node's group, as the latest view has it.
func (c *changes) observe(g cluster.Group) {
	if g.ID != c.this.group || g.Epoch != c.this.epoch {
		c.last = c.this
		c.this = tenure{group: g.ID, epoch: g.Epoch, primary: g.Primary.Node, process: g.Opener}
	}
	if g.Transition != c.this.end {
		c.this.end, c.this.ending = g.Transition, time.Now()
	}
}

// noteChange finds the beginning and the end of a change among the steps of the machine.
func (n *Node) noteChange(t replica.Transition) {
	c := &n.changes
	from := t.From.State
	to := t.To.State
	if from == replica.Following && to != from {
		for _, e := range []*tenure{&c.this, &c.last} {
			if e.group == t.From.Group && e.epoch == t.From.Epoch {
				e.lost = n.lastHeard(t)
			}
		}
	}
	if (to == replica.Primary || to == replica.Following) && t.To.Epoch == c.this.epoch {
		c.complete(to == replica.Primary, t.At)
	}
}

// lastHeard returns until when the primary was there. A link that breaks while heartbeats are on
// time tells that more exactly than the last of them.
func (n *Node) lastHeard(t replica.Transition) time.Time {
	heard := n.link.LastIO.Load()
	if t.Event.Kind != replica.Sealed && t.At.Sub(heard) < n.cfg.LinkTimeout/2 {
		return t.At
	}
	return heard
}

// complete records the change that has led to the present epoch, if this node was there to see it.
func (c *changes) complete(leads bool, now time.Time) {
	old := c.last
	c.last = tenure{}
	witness := !old.lost.IsZero() && old.end.Kind != cluster.NoTransition
	if old.group != c.this.group || old.epoch+1 != c.this.epoch || old.primary == "" ||
		!leads && !witness {
		return
	}
	// Nobody wins a failover without seeing it, so a change that was too quick to see is none.
	e := survey.Change{Group: old.group, Epoch: c.this.epoch, From: old.primary, To: c.this.primary,
		Process: old.process, Failover: old.end.Kind == cluster.Failover, Took: -1}
	e.Ordered = e.Failover && old.end.To != "" && old.end.To != old.primary
	if old.end.Kind == cluster.HandOver {
		old.lost = old.ending
	}
	if leads && !old.lost.IsZero() {
		e.Took = now.Sub(old.lost)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = append(c.list[max(0, len(c.list)+1-keptChanges):], change{e, now})
}

func (c *changes) recent() (list []survey.Change) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range c.list {
		e.Age = time.Since(e.at)
		list = append(list, e.Change)
	}
	return list
}
