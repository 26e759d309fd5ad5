package node

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// After consensus.Recover, the view may have lost a split, or the opening of a group. It then lists
// nodes in a group that they have left, and a sync would replace the only copies of the lost one.
// So a node whose data the view knows nothing of takes no part in any group, until an operator
// orders that.

// orderView is the View of an opening that records such an order: no real view has that version.
// The opening names the group whose data may be replaced.
const orderView = restoreView - 1

// stray returns why this node must not act on its membership in a view, or nil.
func (op *operator) stray(v cluster.View) error {
	m := op.state.Load().Machine
	g, _, listed := routing.Membership(v, op.state.Member())
	if !listed || m.Phase == replica.Installing || m.Info().Reads == replica.ReadNone {
		return nil
	}
	h := op.engine.Base().History
	ordered := func(o storage.Opening) bool {
		return o.View == orderView && o.Group == h.Group || o.View != orderView && o.Group == g.ID
	}
	switch {
	case h.Group == g.ID || h.Group.IsZero(), slices.ContainsFunc(*op.openings.Load(), ordered):
		return nil
	case !g.Continues(h.Group) && predatesRecovery(v, h) && op.engine.Stats().Entries > 0:
		return fmt.Errorf("%w: this node holds data of group %s, which may have writes that a "+
			"recovery has lost; Detach keeps the data, and Replicate or Reset drops it",
			kverr.ErrInvalid, h.Group)
	case v.Knows(h.Group):
		return nil
	case passedThrough(h, g.ID): // even without entries: the lost group may have deleted them
	case op.engine.Stats().Entries == 0:
		return nil
	}
	return fmt.Errorf("%w: this node holds data of group %s, of which the view knows nothing; "+
		"Detach and AssignSlots with Adopt keep the data, and Replicate or Reset drops it",
		kverr.ErrInvalid, h.Group)
}

// predatesRecovery reports whether the group of a history was recovered after its last term. The
// view may then have lost the move that brought the data here.
func predatesRecovery(v cluster.View, h cluster.History) bool {
	const leap = 1 << 32 // what consensus.Recover adds to each epoch
	last, _ := h.Last()
	return last.Epoch/leap < v.Groups[h.Group].Epoch/leap
}

// standAside keeps the node Unassigned, and shows why. It reports whether the machine has changed.
func (d *driver) standAside(v cluster.View, why error) bool {
	n, before := d.n, d.m
	if d.m.State != replica.Unassigned {
		d.take(queued{ev: replica.Event{Kind: replica.Unlisted, View: v.Version}, view: true})
	}
	// A view from before this process may only be late.
	if was := n.state.Load().Cause; n.state.AnnouncedIn(v) &&
		(was == nil || was.Error() != why.Error()) {
		n.log.Warn("this node takes no part in its group", "error", why)
		d.publish(why)
	}
	n.proposals.update(v, d.m, d.term)
	return d.m != before
}

// recordOrder records that this node is ordered to follow a group, whose data may replace its own.
func (op *operator) recordOrder(group cluster.GroupID) error {
	h, old := op.engine.Base().History, *op.openings.Load()
	list := slices.DeleteFunc(slices.Clone(old),
		func(o storage.Opening) bool { return o.View == orderView })
	if h.Group != group && !h.Group.IsZero() {
		list = append(list, storage.Opening{Group: h.Group, View: orderView})
	} else if len(list) == len(old) {
		return nil
	}
	if op.disk != nil {
		if err := op.disk.SetOpenings(list); err != nil {
			return kverr.Both(kverr.ErrStorage, err)
		}
	}
	op.openings.Store(&list)
	return nil
}
