package consensus

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
)

// A node that restarts has to wait until its predecessor counts as dead, and its lease is over. On
// the host of a sole voter, the locks on the directories prove that sooner. See "A sole voter
// starts at once" in docs/internals/protocol.md.

// startsAsSoleHost reports whether this voter has just started as the only one, in a process that
// also runs all nodes of its host. With other Peers, its log may be a copy from before they came.
func (c *Coordinator) startsAsSoleHost() bool {
	return private.Of(&c.opts).Hosted && c.store != nil && len(c.opts.Peers) == 1 &&
		c.raft().IsAlone()
}

// soleWait returns for how much longer a single peer listens before it stands for election. Its
// directory and its options may both be a copy from before the cluster grew.
func (c *Coordinator) soleWait() time.Duration {
	if !c.seeksRivals() || !c.opts.Returning || len(c.opts.Peers) != 1 {
		return 0
	}
	return max(c.listeningTime()-time.Since(c.claims.opened), 0)
}

// endPredecessor counts an earlier incarnation of a node as closed, if the command announces its
// successor on the same store. The command must come from this process.
func (l *leadership) endPredecessor(cmd cluster.Command) {
	c := l.c
	next, announces := cmd.(cluster.Announce)
	if !announces || !c.soleHost || c.followed.Load() != nil || !c.raft().IsAlone() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	v := c.fsm.latest()
	old := v.Nodes[next.Node.ID]
	if old.ID.Host() != c.opts.ID || old.Store != next.Node.Store ||
		old.Incarnation == next.Node.Incarnation {
		return
	}
	// Release refuses only a node that the view lacks.
	_ = l.ctl.Release(v, cluster.Beat{Node: old.MemberID(), Incarnation: old.Incarnation},
		c.clock.Now())
}
