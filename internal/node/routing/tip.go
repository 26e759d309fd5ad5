package routing

import (
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
)

// SameTerm reports whether two versions are of the same group and epoch.
func SameTerm(a, b cluster.Version) bool {
	return a.Epoch() == b.Epoch() && a.Group() == b.Group()
}

// tipAge is how long a position counts as recent.
const tipAge = 250 * time.Millisecond

// position is the last position in a term's log that this node has heard of.
type position struct {
	term  cluster.Version // its LSN does not count
	lsn   atomic.Uint64
	heard clock.Moment
}

// Tip holds the last known position in the log of one group. It is empty at first.
type Tip struct{ p atomic.Pointer[position] }

// Recent returns the position, or zero if it is old.
func (g *Tip) Recent(now time.Time) cluster.Version {
	t := g.p.Load()
	if t == nil || t.heard.Age(now).Abs() > tipAge {
		return cluster.Version{}
	}
	return cluster.NewVersion(t.term.Group(), t.term.Epoch(), cluster.LSN(t.lsn.Load()))
}

// Set replaces the position.
func (g *Tip) Set(v cluster.Version) {
	t := &position{term: v}
	t.note(v, time.Now())
	g.p.Store(t)
}

// Advance moves the position to the version of a write, if that is later. A write that changed
// nothing may return an old version.
func (g *Tip) Advance(v cluster.Version, sent time.Time) {
	t := g.p.Load()
	switch {
	case t == nil || !SameTerm(t.term, v) || uint64(v.LSN()) <= t.lsn.Load():
	case t.heard.Age(sent).Abs() < tipAge/8:
		t.lsn.Store(uint64(v.LSN())) // reading the clock is not worth its cost
	default:
		t.note(v, time.Now())
	}
}

func (t *position) note(v cluster.Version, now time.Time) {
	t.lsn.Store(uint64(v.LSN()))
	t.heard.Store(now)
}
