package node

import (
	"context"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/groupid"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/replica"
)

// One command opens a group, and it can be decided on one view only. A caller that takes the
// command for lost and asks again may get either group. So the node keeps a record of each group
// that is still possible, and repeats the same request as it was.

// opened is a request for a new group.
type opened struct {
	cluster.OpenGroup
	adopt bool
}

// ask returns the request for a new group. It repeats the last one if that was the same and may yet
// be decided.
func (op *operator) ask(slots cluster.SlotSet, label string, adopt bool) *opened {
	if o := op.asked; o == nil || o.View != op.coord.View().Version ||
		o.Node != op.state.Member() ||
		o.Label != label || o.adopt != adopt || !o.Slots.Equal(slots) {
		id := groupid.After(op.engine.Base().History.Group)
		op.asked = &opened{cluster.OpenGroup{Group: id, Label: label,
			Node: op.state.Member(), Reign: cluster.NewUnforcedReignID(), Slots: slots}, adopt}
	}
	return op.asked
}

// recordOpening records which of its data this node keeps in a group that it is about to open. On
// disk the record is durable.
//
// The rest of the data is removed when the group's first term begins. By then the slots belong to
// this node, and it does not serve them yet. That may be long after the call that opened the group
// has ended, and in another process. A process that does not find the record must not drop anything
// (keptFor).
func (op *operator) recordOpening(v cluster.View, o storage.Opening) error {
	list := []storage.Opening{o}
	for _, old := range *op.openings.Load() {
		if _, known := v.Groups[old.Group]; old.Group != o.Group &&
			(known || old.View >= v.Version) {
			list = append(list, old)
		}
	}
	if op.disk != nil && op.engine.Stats().Entries > 0 {
		if err := op.disk.SetOpenings(list); err != nil {
			return kverr.Both(kverr.ErrStorage, err)
		}
	}
	op.openings.Store(&list)
	return nil
}

func (op *operator) openGroup(
	ctx context.Context, slots cluster.SlotSet, label string, adopt bool,
) (Adopted, error) {
	if err := op.flush(ctx); err != nil {
		return Adopted{}, kverr.InOp("assign slots", "", err)
	}
	_ = op.waitAnnounced(ctx) // otherwise the coordinator's error says what is wrong
	base := op.engine.Base()
	open := op.ask(slots, label, adopt)
	group, kept := open.Group, slots
	v, err := op.propose(ctx, func(v cluster.View) (cluster.Command, error) {
		if _, opened := v.Groups[group]; opened {
			kept, _ = op.keptFor(v.Groups[group])
			return open.OpenGroup, nil
		}
		if err := checkGroupName(v, label, adopt); err != nil {
			return nil, err
		}
		// The base moves if this node follows a primary meanwhile. Then the view has changed too.
		base = op.engine.Base()
		open.View, open.First = v.Version, base.LSN+1
		marked, err := op.marked(slots)
		if err != nil {
			return nil, err
		}
		kept = slots.Minus(marked)
		if !adopt {
			if open.Kept, err = op.adoptable(v, kept); err != nil {
				return nil, err
			}
			kept = slotsOf(open.Kept)
		}
		return open.OpenGroup, op.recordOpening(v,
			storage.Opening{Group: group, Kept: kept, View: v.Version})
	})
	if err != nil {
		return Adopted{}, kverr.InOp("assign slots", "", err)
	}
	if err := op.state.Wait(ctx, func(s *state.Snapshot) bool {
		return s.Machine.Group == group && s.Machine.State == replica.Primary ||
			s.Machine.State == replica.Failed
	}); err != nil {
		return Adopted{}, kverr.Both(kverr.ErrUnconfirmed, err)
	}
	if s := op.state.Load(); s.Machine.State == replica.Failed {
		return Adopted{}, &kverr.OpError{Op: "assign slots",
			Err:  fmt.Errorf("%w: %w: %w", kverr.ErrUnconfirmed, kverr.ErrStorage, s.Cause),
			Hint: "the slots are assigned, and nobody serves them until the node is Reset"}
	}
	return op.adopted(kept, base), op.waitAssigned(ctx, v.Version)
}
