package node

import (
	"context"
	"time"

	"github.com/hessonite/kv/internal/clock/clustertime"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/private"
)

// timeOf returns the clock of the node's coordinator, or else the machine's own.
func timeOf(cfg *config.Config) *clustertime.Clock {
	if cfg.Hooks.Wall != nil {
		return clustertime.Own(cfg.Hooks.Wall)
	}
	return private.In[*clustertime.Clock](cfg.Coordinator)
}

// Time returns the clock that tells the cluster's time.
func (n *Node) Time() *clustertime.Clock { return n.cfg.Time }

// Now returns the cluster's time, or a guess while that is unknown. It may wait for one round of
// questions to the voters.
func (n *Node) Now() time.Time {
	_ = n.cfg.Time.Settle(n.tasks.Context()) // it fails only if the node is closed
	now, _ := n.cfg.Time.Now()
	return now
}

// Latest is like Now, but returns the latest of the clocks in a dispute. It is for IDs, whose
// receipts must not be dropped early.
func (n *Node) Latest() time.Time {
	_ = n.cfg.Time.Settle(n.tasks.Context())
	return n.cfg.Time.Latest()
}

// KnownTime waits until the cluster's time is known, and returns it. It waits no longer than a
// request does, and then fails with ErrTimeUnknown.
func (n *Node) KnownTime(ctx context.Context) (time.Time, error) {
	return n.state.KnownTime(ctx)
}

// Earliest returns the cluster's time for judging whether something is due. It does not wait. In
// a dispute it is in 1970, so that nothing is due.
func (n *Node) Earliest() time.Time { return n.cfg.Time.Earliest() }

// SharesTime reports whether all primaries go by the same time as this node.
func (n *Node) SharesTime() bool {
	return n.cfg.Standalone || n.cfg.Time.IsShared()
}
