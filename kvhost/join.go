package kvhost

import (
	"context"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// Join keeps an operator's commands out while it runs, among them the forced failover that it may be
// waiting for. So the host calls it for a short time, and only where it can succeed. A sync that has
// begun goes on without the call.
const (
	joinTimeout = 2 * time.Second
	joinPause   = 250 * time.Millisecond
)

// stayMember makes the node a member of the group whenever it is none, until the host closes.
func (h *Host) stayMember() {
	for range h.coord.Watch(h.life) {
		for {
			name, due := h.groupToJoin()
			if !due {
				h.joinErr.Store(nil)
				break
			}
			ctx, cancel := context.WithTimeout(h.life, joinTimeout)
			err := h.node.Join(ctx, name)
			cancel()
			h.joinErr.Store(&err)
			if !sleep(h.life, joinPause) {
				return
			}
		}
	}
}

// groupToJoin returns the name of the group, and whether the node should try to join it now.
func (h *Host) groupToJoin() (name string, due bool) {
	v, s := h.coord.View(), h.node.Status()
	if _, member := v.GroupOf(cluster.NodeID(s.ID)); member || !announced(v, s) {
		return "", false
	}
	// A cluster that was built without this package has chosen the name itself.
	if g, ok := v.Owner(0); ok && g.Name != "" {
		return g.Name, !g.Primary.IsZero()
	}
	return h.cfg.Cluster, true
}

// announced reports whether the view knows this process. An older view may be far out of date.
func announced(v cluster.View, s kv.Status) bool {
	return v.Nodes[cluster.NodeID(s.ID)].Incarnation == s.Incarnation
}
