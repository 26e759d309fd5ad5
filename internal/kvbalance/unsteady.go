package kvbalance

import (
	"time"

	judge "github.com/hessonite/kv/internal/node/health"
)

// relapseWithin is how soon a second return from being gone must follow the first to count.
const relapseWithin = time.Hour

// returns remembers the hosts that have been gone, also after the view has forgotten them.
type returns map[string]comeback

type comeback struct {
	gone bool
	last time.Time // when it last came back
	hold judge.HoldDown
}

// unsteady notes how a host is now, and reports whether it comes and goes. Each return would
// otherwise move groups to it, and each absence would move them back.
func (r returns) unsteady(id string, h Host, now time.Time) bool {
	c := r[id]
	switch {
	case h.Gone:
		c.gone = true
		r[id] = c
	case c.gone && !h.Away:
		if now.Sub(c.last) < relapseWithin && !c.hold.Runs(now) {
			c.hold = c.hold.Start(now)
		}
		c.gone, c.last = false, now
		r[id] = c
	}
	return !h.Away && c.hold.Runs(now)
}
