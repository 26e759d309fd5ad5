package node

import (
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/health"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/replica"
)

const (
	// readyAge is how old the data of a sidelined replica may be while it counts as following. The
	// time between two heartbeats of the primary is added, because it learns its age only with
	// those.
	readyAge = 1500 * time.Millisecond
)

// standsBy reports whether this replica is sidelined, and would serve if it were recalled now.
func (w *healthWatch) standsBy(g cluster.Group, m replica.Machine) bool {
	me, listed := g.Member(w.n.cfg.ID)
	if !listed || me.InSync || me.Joining || insync.Hosts(g) < health.Least(g, w.n.cfg.Need()) {
		return false
	}
	// A starved process loses its link now and then.
	follows := m.State == replica.Following ||
		m.State == replica.Resyncing && me.Health.Sidelined == cluster.Starved
	cfg := w.n.cfg
	limit := cfg.Stretch(readyAge) + cfg.LinkTimeout/4 + 2*w.n.linkTo(g.Primary.Node).Distance
	return follows && insync.MayStandIn(me.Health.Sidelined) && w.n.link.Allows(limit)
}

// hasStandIn reports whether a replica is sidelined, and probably still follows. The primary
// recalls it when another member leaves.
func hasStandIn(g cluster.Group, d cluster.Delays) bool {
	return slices.ContainsFunc(g.Members, func(m cluster.Member) bool {
		return !m.InSync && !m.Joining &&
			(insync.MayStandIn(m.Health.Sidelined) || d.Hosts[m.Node.Host()] > 0)
	})
}

// DiskPace returns how long a commit on the node's disk has lately taken, and for how long the disk
// has made no progress.
func (n *Node) DiskPace() (commit, stall time.Duration) {
	found := n.health.found.Load()
	return found.commit, found.stall
}
