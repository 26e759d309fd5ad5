package node

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/replica"
)

// A member that a split has taken into a new group keeps its store and its log. Only the name in
// its history changes. That is durable before the node seals, offers or leads: otherwise a view
// that has lost the split would take what the new group wrote for a tail to drop.

// inherits returns this node's group if the store still bears the name of one that it came out of.
func (d *driver) inherits(v cluster.View) (cluster.Group, bool) {
	g, m, listed := routing.Membership(v, d.n.state.Member())
	if !listed || g.Birth.IsZero() || d.m.Group == g.ID || d.m.Phase == replica.Installing ||
		d.m.Info().Reads == replica.ReadNone {
		return g, false
	}
	h := d.n.engine.Base().History
	// A joining member came after the split. But a disk that has lost its terms in a power failure
	// may be all that is left of the group, and is never taken for a base.
	came := !m.Joining || m.Unsure && len(h.Reigns) == 0
	return g, came && h.Group != g.ID && g.Continues(h.Group)
}

// takeName ends the link to the former group, and writes the new one's name into the history.
func (d *driver) takeName(g cluster.Group) error {
	n := d.n
	var parted *uplink.Link
	if d.attempt != nil {
		parted = &d.attempt.Link
	}
	n.link.Parted.Store(parted)
	d.stopAttempt(d.m.Attempt)
	if err := n.cfg.Hooks.At("split name"); err != nil {
		return err
	}
	if err := n.flush(n.tasks.Context()); err != nil {
		return err
	}
	return n.engine.SetHistory(n.engine.Base().History.Fork(g.ID))
}
