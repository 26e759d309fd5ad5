package kvhost

import (
	"cmp"
	"context"
	"crypto/rand"
	"strings"
	"time"

	"github.com/hessonite/kv/cluster"
)

// This file is about hosts without Dir. One that has no address either is a worker: it only dials,
// and the cluster does not know it. One with Advertise is in the view while it sends heartbeats.

// isWorker reports whether the options are those of a worker.
func (c *settings) isWorker() bool {
	return c.Dir == "" && c.Advertise == "" && c.Listen == "" && !c.isPeer
}

// workerID returns an ID that no host has. A node would take that host's groups for its own.
func workerID(name string) string {
	return cmp.Or(name, "worker") + "-" + strings.ToLower(rand.Text()[:10])
}

// forgetDeparted removes killed hosts without Dir from the view, until this host closes.
func (h *Host) forgetDeparted() {
	for sleep(h.life, time.Second) {
		if h.coord.Status().Leader != h.cfg.ID {
			continue
		}
		ctx, cancel := context.WithTimeout(h.life, h.stretch(signOffTimeout))
		v := h.coord.View()
		for id, n := range v.Nodes {
			if _, member := v.GroupOf(id); member || n.Kind != cluster.MemoryStore {
				continue
			}
			// The leader refuses this without an entry in its log while the node is alive. A node
			// that was only cut off announces itself again.
			if _, err := h.coord.Propose(ctx, cluster.Forget{Node: n.MemberID()}); err == nil {
				h.cfg.Logger.Info("a host without data has left", "host", id)
			}
		}
		cancel()
	}
}
