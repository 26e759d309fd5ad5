package node

import (
	"time"

	"github.com/hessonite/kv/internal/clustertime"
	"github.com/hessonite/kv/internal/feature"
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

// Now returns the cluster's time for stamping. It may wait for one round of questions to the voters.
func (n *Node) Now() time.Time { return n.cfg.Now(n.tasks.Context()) }

// Earliest returns the cluster's time for judging whether something is due. It does not wait.
func (n *Node) Earliest() time.Time { return n.cfg.Time.Earliest() }

// SharesTime reports whether all primaries go by the same time as this node.
func (n *Node) SharesTime() bool {
	return n.cfg.Standalone || n.cfg.Time.IsShared() && feature.SharedTime.OpenAt(n.View().Level)
}
