package kvhost

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// A host replaces a damaged store by itself. If Open finds the damage, the engine sets the store
// aside, and the node syncs as a member that came back empty. If a read finds it, the node fails,
// and the host resets it; the planner then makes the missing copy. In both cases the damaged files
// stay until the group has all its copies again, and certainly holds what they held (asides.go).

// copies returns how many copies of each entry the cluster keeps.
func (h *Host) copies(v cluster.View) int {
	return cmp.Or(v.Placement.Copies, h.cfg.placement().Copies)
}

// mendStores reopens and replaces the stores that have failed, until the host closes.
func (h *Host) mendStores() {
	kept, tries := map[string]bool{}, map[int]reopening{}
	for sleep(h.life, time.Second) {
		for number, n := range h.numberedNodes() {
			switch v, s := h.coord.View(), n.Status(); {
			case h.expectsReopening(s):
				tries[number] = h.reopenIfDue(n, s, tries[number])
			case h.expectsRepair(v, s) && ledByAnother(v, s):
				h.resetDamaged(n, s)
			case s.State != replica.Failed && announced(v, s) && h.hasAllCopies(v):
				h.removeAsides(v, number, kept)
			}
		}
	}
}

// expectsRepair reports whether the node has failed from damage, and enough copies on other hosts
// are in sync.
func (h *Host) expectsRepair(v cluster.View, s kv.Status) bool {
	if s.State != replica.Failed || !errors.Is(s.Reason, kv.ErrDamaged) {
		return false
	}
	g, _ := v.GroupOf(cluster.NodeID(s.ID))
	others := hostsInSync(g)
	delete(others, h.cfg.ID)
	return len(others) >= max(1, min(h.minInSync(), h.copies(v)-1))
}

// ledByAnother reports whether another node leads the group of this one.
func ledByAnother(v cluster.View, s kv.Status) bool {
	g, _ := v.GroupOf(cluster.NodeID(s.ID))
	return !g.Primary.IsZero() && string(g.Primary.Node) != s.ID &&
		g.Transition.Kind == cluster.NoTransition
}

func (h *Host) resetDamaged(n *kv.Node, s kv.Status) {
	ctx, cancel := context.WithTimeout(h.life, h.cfg.Node.Patience)
	defer cancel()
	if err := n.Reset(ctx); err != nil {
		h.cfg.Logger.Debug("a damaged store is not replaced yet", "node", s.ID, "error", err)
		return
	}
	h.cfg.Logger.Warn("a damaged store was set aside, and its group gets a new copy",
		"node", s.ID, "cause", s.Reason, "remedy", "check the disk")
}

// hasAllCopies reports whether every group has all its copies, under a primary that was not forced.
func (h *Host) hasAllCopies(v cluster.View) bool {
	for _, g := range v.Groups {
		if healthyCopies(g) < h.copies(v) || !g.Reign.Unforced() || g.Transition.Disputed() {
			return false
		}
	}
	return len(v.Groups) > 0
}

// healthyCopies counts the hosts whose copy is in sync, or is left out only for its distance.
func healthyCopies(g cluster.Group) int {
	hosts := hostsInSync(g)
	for _, m := range g.Members {
		if m.IsFar() {
			hosts[m.Node.Host()] = true
		}
	}
	return len(hosts)
}

func hostsInSync(g cluster.Group) map[string]bool {
	hosts := map[string]bool{}
	for _, m := range g.InSync() {
		hosts[m.Node.Host()] = true
	}
	return hosts
}
