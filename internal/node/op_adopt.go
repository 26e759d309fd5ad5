package node

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/storage"
)

// A node that is assigned slots may hold data of their last owner. That data counts only if it is
// all that was acknowledged there. A replica that left the group before the slots did may hold
// values that have been overwritten since.
//
// The view records the term and the LSN at which a group released its slots. The store's history
// shows whether the store reaches that record. If the view does not record it, nobody can tell, and
// an operator has to decide.

// adoptable returns the part of free slots in which this node holds all that their last owner
// acknowledged. It returns an error if the node holds data in them, and it is not known whether
// that is all.
func (op *operator) adoptable(
	v cluster.View, slots cluster.SlotSet,
) (out []cluster.FormerOwner, err error) {
	base := op.engine.Base()
	for _, f := range formerly(v, slots) {
		if f.Group != base.History.Group {
			continue
		}
		switch {
		case op.wroteLast(base.History, f) || f.End != 0 && reaches(base, f):
			out = append(out, f)
		case op.holdsIn(f.Slots) == 0:
		case f.End == 0:
			return nil, &kverr.OpError{Op: "assign slots", Err: &doubtError{f},
				Hint: "with Adopt the slots begin with what is here, perhaps outdated; " +
					"after a Reset of the node they begin empty"}
		default:
			op.log.Warn("earlier data is outdated, and not adopted: the slots begin empty",
				"slots", f.Slots.String(), "group", f.Group.String(),
				"lsn", uint64(base.LSN), "left", uint64(f.End))
		}
	}
	return out, nil
}

// reaches reports whether a store holds everything up to the record at which a group released its
// slots.
func reaches(b storage.Base, f cluster.FormerOwner) bool {
	left := cluster.History{Group: f.Group, Reigns: []cluster.Reign{{Epoch: f.Epoch, ID: f.Reign}}}
	return b.History.Common(left, b.LSN, f.End) == f.End
}

// wroteLast reports whether this very process led the group when it released the slots, and the
// store has been under no other term since.
func (op *operator) wroteLast(h cluster.History, f cluster.FormerOwner) bool {
	r, last := op.led.Load(), cluster.Reign{}
	if len(h.Reigns) > 0 {
		last = h.Reigns[len(h.Reigns)-1]
	}
	return r != nil && r.Group == f.Group && r.ID == f.Reign && last.ID == f.Reign
}

// holdsIn returns the number of entries that the store has in the slots.
func (op *operator) holdsIn(slots cluster.SlotSet) (count int) {
	for s := range slots.All() {
		count += op.engine.Count(s)
	}
	return count
}

// doubtError says that this node may hold only a part of what was acknowledged. Only an operator
// can resolve that, so Join does not try again.
type doubtError struct{ left cluster.FormerOwner }

func (e *doubtError) Error() string {
	return fmt.Sprintf("%v: this node holds data of group %s in slots %s, "+
		"and it is not known whether that is all that was acknowledged",
		kverr.ErrInvalid, e.left.Group, e.left.Slots)
}

func (e *doubtError) Is(target error) bool {
	return target == kverr.ErrInvalid || target == errNoJoin
}

// adopted logs and returns which earlier data was kept.
func (op *operator) adopted(kept cluster.SlotSet, base storage.Base) Adopted {
	last, ok := base.History.Last()
	if !ok || kept.IsEmpty() {
		return Adopted{}
	}
	a := Adopted{Slots: kept, Group: base.History.Group, Epoch: last.Epoch, LSN: base.LSN}
	op.log.Info("earlier data was adopted", "slots", kept.String(), "group", a.Group.String(),
		"epoch", uint64(a.Epoch), "lsn", uint64(a.LSN))
	return a
}

// formerly returns the last owners of the slots, each with the slots that it left.
func formerly(v cluster.View, slots cluster.SlotSet) (out []cluster.FormerOwner) {
	for _, f := range v.Former {
		if f.Slots = f.Slots.Intersect(slots); !f.Slots.IsEmpty() {
			out = append(out, f)
		}
	}
	return out
}

func slotsOf(list []cluster.FormerOwner) (out cluster.SlotSet) {
	for _, f := range list {
		out = out.Union(f.Slots)
	}
	return out
}
