package health

import (
	"cmp"
	"time"

	"github.com/hessonite/kv/cluster"
)

// Memory is what Judge remembers from one look to the next. The zero value is that of a node that
// has just started. Judge never changes one that it is given.
type Memory struct {
	clock   time.Duration // Signs.Clock at the last look
	blind   bool          // that look came late, and judged nothing
	epoch   cluster.Epoch
	primary cluster.NodeID
	members map[cluster.MemberID]history // with the node itself
	probed  time.Time
	hung    time.Time     // when the own disk was last seen to hang
	pauses  time.Duration // of this process; it fades

	role    state
	entered time.Time       // that role
	cause   cluster.Ailment // what ailed it then
	// gaveUp runs after this node has given up the role. moved runs after the role has left a
	// starved host or the primary zone. Every member keeps that one, so it goes with the role.
	gaveUp, moved HoldDown
}

// history is what Judge remembers of one member.
type history struct {
	cost    time.Duration // how long it has held writers up; it fades
	run     time.Duration // the same, since it last kept pace
	busy    time.Duration // how long records were under way to it; it fades
	starved time.Duration // how long it has stood out as starved, without a pause
	breaks  time.Duration // a second for each break of its link that counts against it; it fades
	ends    time.Duration // the same for all breaks, which count against the primary
	excuses excuses

	// Since when it has had no link, has not caught up, and has been unable to dial this host, or
	// zero. The node itself is apart while it is the primary and does not serve.
	apart, behind, shutOut time.Time
	// When it was last gone, and when its process last had a long scheduling delay.
	missed, delayed time.Time

	changed   time.Time     // when it last left or returned, or its absence got another cause
	kept      time.Duration // how long it has kept pace while out, or has been far while in
	probation time.Duration // the last one
	// checked is its process when the term began, or when it last caught up. A later one may have a
	// disk that was put back.
	checked cluster.Incarnation
}

// excuses say how bad the other members may be, because this one has lately been nearly as bad.
type excuses struct{ stall, cost, starved time.Duration }

// since returns from when a condition has held, or the zero time if it does not hold now.
func since(from time.Time, holds bool, now time.Time) time.Time {
	if !holds {
		return time.Time{}
	}
	return cmp.Or(from, now)
}

// lasted reports whether a condition that since has noted has held for d.
func lasted(from time.Time, d time.Duration, now time.Time) bool {
	return !from.IsZero() && now.Sub(from) >= d
}

// The shortest and the longest hold-down.
const (
	HoldMin = time.Minute
	holdMax = time.Hour
)

// HoldDown keeps a role from going back and forth. Each one lasts twice as long as the one before,
// unless that has been over for an hour. The zero value does not run.
type HoldDown struct {
	length time.Duration
	until  time.Time
}

// Start returns the next hold-down, which begins now.
func (h HoldDown) Start(now time.Time) HoldDown {
	if now.Sub(h.until) > holdMax {
		h.length = 0
	}
	h.length = min(max(2*h.length, HoldMin), holdMax)
	h.until = now.Add(h.length)
	return h
}

// Runs reports whether the hold-down has yet to end.
func (h HoldDown) Runs(now time.Time) bool { return now.Before(h.until) }
