package health

import (
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
)

// Memory is what Judge remembers from one look to the next. The zero value is that of a node that
// has just started. Judge never changes one that it is given.
type Memory struct {
	looked  time.Time
	clock   time.Duration // Signs.Clock at that look
	blind   bool          // the last look came late, and judged nothing
	epoch   cluster.Epoch
	primary cluster.NodeID
	members map[cluster.MemberID]history // with the node itself
	probed  time.Time
	said    cluster.Health // about the node itself, in the last verdict

	hung   time.Time // when the own disk was last seen to hang
	pauses tally     // of this process
	// gaveUp runs after this node has given up the role. moved runs after the role has left a
	// starved host or the primary zone. Every member keeps that one, so it goes with the role.
	gaveUp, moved HoldDown
	hasLed        bool      // it has served as primary in this process
	unserved      time.Time // since when it is the primary, and does not serve
	yielding      bool      // it has tried to give up the role in this term
	resigned      time.Time // since when it has asked for a failover
	refused       time.Time // when a hand-over last failed
	// inVain counts the failovers in a row that it has asked for, and that have promoted it again.
	// keepsRole runs after several.
	inVain    int
	keepsRole HoldDown
}

// history is what Judge remembers of one member.
type history struct {
	lasting
	held    tally         // how long it has held writers up
	hiccups tally         // its link has broken or stalled
	breaks  tally         // its link has broken, within the longer pauseWindow
	stalled bool          // at the last look
	kept    time.Duration // how long it has kept pace while it was kept out

	// Since when it has been far, has not caught up, has had no link, and has been unable to dial
	// this host. Each is zero if that is not so now.
	far, behind, apart, shutOut time.Time
	// When it last stalled for a while, was last gone, and was last kept out as far.
	waited, missed, seenFar time.Time
	// When this primary last kept it out for its link, although it was not gone.
	cutOff time.Time
	// When its absence began, and when that last got another cause.
	began, changed time.Time
	farDelay       time.Duration // how long it had to be far before it was last sidelined

	// checked is its process when the term began, or when it last caught up. A later one may have a
	// disk that was put back.
	checked cluster.Incarnation
}

// lasting is the part of a history that outlasts a term.
type lasting struct {
	starved   time.Time           // since when it stands out as starved, or zero
	delayed   time.Time           // when its process last had a long scheduling delay
	process   cluster.Incarnation // at the last look at which it was not kept out
	seenOut   time.Time           // when it was last kept out as sick
	probation time.Duration       // the last one
}

// since returns from when a condition has held, or the zero time if it does not hold now.
func since(from time.Time, holds bool, now time.Time) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case from.IsZero():
		return now
	}
	return from
}

// lasted reports whether a condition that since has noted has held for d.
func lasted(from time.Time, d time.Duration, now time.Time) bool {
	return !from.IsZero() && now.Sub(from) >= d
}

// tally holds amounts of time, each with the moment at which it was noted.
type tally []entry

type entry struct {
	at     time.Time
	amount time.Duration
}

// add returns the tally with a positive amount added, and without what is older than window.
func (t tally) add(amount time.Duration, now time.Time, window time.Duration) tally {
	for len(t) > 0 && now.Sub(t[0].at) >= window {
		t = t[1:]
	}
	if amount > 0 {
		t = append(slices.Clip(t), entry{now, amount})
	}
	return t
}

func (t tally) sum() (sum time.Duration) {
	for _, e := range t {
		sum += e.amount
	}
	return sum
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
