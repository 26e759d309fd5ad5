package node

import (
	"sync/atomic"

	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/replica"
)

// flaps counts the interruptions that no operator has ordered.
type flaps struct {
	count    atomic.Uint64
	followed replica.Machine // when the node last came to Following; only the driver uses it
}

// note looks at a transition. A replica also loses its link when the primary hands over or stops.
// It can tell that only afterwards, by the new epoch. So a lost link counts when it is back.
func (f *flaps) note(t replica.Transition) {
	switch {
	case t.From.State == t.To.State:
	case t.Event.Kind == replica.LeaseLost && t.Cause == lease.ErrOver: //nolint:errorlint // itself
		f.count.Add(1)
	case t.To.State == replica.Unassigned:
		f.followed = replica.Machine{}
	case t.To.State == replica.Following:
		if f.followed.Group == t.To.Group && f.followed.Epoch == t.To.Epoch {
			f.count.Add(1)
		}
		f.followed = t.To
	}
}
