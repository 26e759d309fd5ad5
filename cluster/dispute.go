package cluster

import (
	"bytes"
	"fmt"
	"slices"
)

// A disk that is put back to an earlier snapshot looks sound, so its member can be promoted while
// the others are away. A member that returns then holds committed records which the new primary
// lacks. It must tell that from a forced failover, and must be able to stop the group.
//
// Both facts are marks at the end of an ID. So every history and view carries them in the format
// that it has, and an earlier release passes them on.
var (
	unforcedMark = []byte("kept")
	disputeMark  = []byte("stop")
)

func (id ID) marked(mark []byte) ID {
	copy(id[len(id)-len(mark):], mark)
	return id
}

// NewUnforcedReignID returns a random ReignID for a term that is meant to take over every
// committed record. That is every term but that of a forced failover.
func NewUnforcedReignID() ReignID { return ReignID(NewID().marked(unforcedMark)) }

// Unforced reports whether the term was meant to take over every committed record. It is false
// after a forced failover, and for terms that an earlier release has opened.
func (id ReignID) Unforced() bool { return bytes.HasSuffix(id[:], unforcedMark) }

// UnforcedSince reports whether the history is meant to hold every record that was committed in
// that epoch: no later term was forced, and none was dropped from the list.
func (h History) UnforcedSince(epoch Epoch) bool {
	if len(h.Reigns) == MaxReigns && h.Reigns[0].Epoch > epoch {
		return false
	}
	return !slices.ContainsFunc(h.Reigns, func(r Reign) bool {
		return r.Epoch > epoch && !r.ID.Unforced()
	})
}

// BeginDispute returns the command by which a member stops its group, because the primary lacks
// committed records that the member holds. It opens a failover that only a forced Promote ends.
func BeginDispute(g Group, by NodeID) Begin {
	return Begin{On: g.On(), Kind: Failover, ID: TransitionID(NewID().marked(disputeMark)), To: by}
}

// Disputed reports whether the transition is one of BeginDispute. To is then the member that has
// stopped the group.
func (t Transition) Disputed() bool {
	return t.Kind == Failover && bytes.HasSuffix(t.ID[:], disputeMark)
}

// Dispute returns an error that tells an operator why the group is stopped and what to do. It
// returns nil unless the transition is disputed.
func (g Group) Dispute() error {
	if !g.Transition.Disputed() {
		return nil
	}
	return fmt.Errorf("group %s is stopped: %q holds acknowledged writes that the last primary "+
		"lacks, as after a disk was put back to an earlier state; start all members, then call "+
		"Failover with Force on the one whose data is to count", g.ID, g.Transition.To)
}
