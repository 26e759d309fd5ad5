package node

import (
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
)

// A node that begins to lead continues the history of its store, or begins a new one. If it begins
// a new history, it also begins a new log. The old log still holds records of the store's former
// group, under LSNs that a member of the new group, or a watch, would ask for.

// beginHistory appends the group's current term to the store's history.
func (n *Node) beginHistory(g cluster.Group) error {
	if err := n.flush(n.tasks.Context()); err != nil {
		return err
	}
	if n.engine.Base().History.Group != g.ID {
		if err := n.beginStore(g); err != nil {
			return err
		}
	}
	b := n.engine.Base()
	h := b.History
	if h.Group != g.ID {
		h = cluster.History{Group: g.ID}
	}
	if last, ok := h.Last(); ok && last.Epoch == g.Epoch && last.ID == g.Reign {
		return nil
	}
	if g.First <= b.LSN {
		return fmt.Errorf("%w: the term of epoch %d would begin at %d, the store ends at %d",
			kverr.ErrInvalid, g.Epoch, g.First, b.LSN)
	}
	h, err := h.Append(cluster.Reign{
		Epoch: g.Epoch, ID: g.Reign, First: g.First, Gap: g.First - 1 - b.LSN,
	})
	if err != nil {
		return err
	}
	return n.engine.SetHistory(h)
}

// beginStore prepares a store that holds data of no group, or of another one. It keeps only the
// data with which the new group begins.
func (n *Node) beginStore(g cluster.Group) error {
	kept, err := n.keptFor(g)
	switch {
	case err != nil:
		return err
	case !kept.IsEmpty():
		err = n.engine.DropSlots(cluster.AllSlots().Minus(kept))
	case n.engine.Base().LSN > 0:
		// Reset drops everything in one step, so that no crash leaves a part of it. LSNs start from
		// 0, so that the log holds everything that the group has ever changed.
		err = n.engine.Reset()
	}
	n.ring.Restart(n.engine.Base().LSN)
	return err
}

// keptFor returns the slots whose data a node keeps when it begins the history of g, although the
// data comes from another group. These are the slots that it was to adopt when it opened g. All
// other data is dropped, but only if the node finds its own record of that opening (recordOpening).
// A node with other data that is to lead g without such a record, for whatever reason, keeps
// everything and fails.
func (n *Node) keptFor(g cluster.Group) (cluster.SlotSet, error) {
	for _, o := range *n.openings.Load() {
		if o.Group == g.ID && o.View != orderView {
			return o.Kept, nil
		}
	}
	if what := n.foreign(g); what != "" {
		return cluster.SlotSet{}, fmt.Errorf(
			"%w: this node is to lead group %s, and holds %s; "+
				"read it with EarlierData, then Reset the node",
			kverr.ErrInvalid, g.ID, what)
	}
	return cluster.SlotSet{}, nil
}

// foreign describes what a node holds that does not belong to g. It returns "" if there is nothing.
// Data belongs to the group that its history names, even if that history has no terms. A store has
// such a history after it has lost something in a power failure, or was copied. It is no longer a
// prefix of the group's history, but it may be all that is left of the group's data.
func (n *Node) foreign(g cluster.Group) string {
	b, entries := n.engine.Base(), n.engine.Stats().Entries
	if entries == 0 || b.History.Group == g.ID {
		return ""
	}
	last, _ := b.History.Last()
	return fmt.Sprintf("%d entries of group %s at epoch %d", entries, b.History.Group, last.Epoch)
}

// hasBase reports whether the store is a prefix of the group's history, perhaps followed by records
// that are not part of it.
func (n *Node) hasBase(g cluster.Group) bool {
	b := n.engine.Base()
	return b.History.Group == g.ID && len(b.History.Reigns) > 0
}

// sealAt returns the answer to an open transition: this node accepts nothing more, and its store
// ends here. What was accepted before is committed first. If the store grew after its seal, it
// would be promoted without its last records.
func (n *Node) sealAt(id cluster.TransitionID) cluster.Seal {
	n.flushed()
	b := n.engine.Base()
	_, end := n.ring.Bounds()
	lsn := max(b.LSN, end)
	s := cluster.Seal{Transition: id, LSN: lsn, Next: lsn + 1}
	s.Restarted = n.led.Load() == nil && n.receiver.Counts.Done.Load() == n.drv.syncs.Load()
	if r, ok := b.History.At(lsn); ok {
		s.Last = r.Epoch
	}
	// The last term may have written nothing. The next one still has to begin after it.
	if last, ok := b.History.Last(); ok {
		s.Next = max(s.Next, last.First+1)
	}
	return s
}

// HistoryOf returns the history of a node's data, and the LSN at which the data ends.
func HistoryOf(n *Node) (cluster.History, cluster.LSN) {
	b := n.engine.Base()
	return b.History, b.LSN
}
