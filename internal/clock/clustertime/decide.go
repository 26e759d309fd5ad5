package clustertime

import (
	"cmp"
	"slices"
	"time"
)

// source says where a host's idea of the time comes from. The numbers are part of the protocol.
type source uint8

const (
	unknown  source = iota // no voter has helped yet
	ownClock               // there are no voters to ask: see Own
	disputed               // the voters' clocks disagree, and nothing decides between them
	agreed                 // most voters agree, or did so when that could last be checked
)

// span is a range that holds a time. Its ends are Unix times minus the host's monotonic clock, so
// it stays true as time passes.
type span struct{ lo, hi time.Duration }

func (s span) width() time.Duration  { return s.hi - s.lo }
func (s span) middle() time.Duration { return s.lo + s.width()/2 }

// gap returns the distance between two spans, which is negative if they overlap.
func (s span) gap(o span) time.Duration { return max(s.lo-o.hi, o.lo-s.hi) }

// agrees allows for two clocks that are off in opposite directions.
func (s span) agrees(o span) bool { return s.gap(o) <= 2*tolerance }

// belief is a host's idea of the cluster's time. It has a span if the time is agreed or disputed.
type belief struct {
	source source
	span
}

// offsets returns the earliest and the latest time for a host whose wall clock has that skew.
//
// A wall clock near the agreed time is used as it is, so Now equals time.Now on a healthy host. One
// that is far off counts for nothing. In between, its weight falls steadily, so that a clock which
// hovers at the limit does not make the time jump back and forth.
func (b belief) offsets(skew time.Duration) (earliest, latest time.Duration) {
	switch b.source {
	case disputed:
		return b.lo, b.hi
	case agreed:
		off, near := skew-b.middle(), tolerance+b.width()/2
		if off.Abs() > near {
			rest := max(0, 2*near-off.Abs())
			skew = b.middle() + min(max(off, -rest), rest)
		}
	}
	return skew, skew
}

// poll is what a round has found out so far.
type poll struct {
	voters  int           // how many there are; 0 if this host is none, and so does not count votes
	walls   []span        // the voters' wall clocks, with this host's own
	beliefs []belief      // of the other voters
	floor   time.Duration // the latest state.floor of the other voters
}

// drift is by how much a span widens in each round, because monotonic clocks differ in their rates.
const drift = 500 * time.Microsecond

// decide returns the new belief of a host. helped is false if the poll says nothing about the time.
func decide(old belief, p poll) (_ belief, helped bool) {
	bounds, counted, agree := p.median()
	if agree {
		return sharper(old, bounds), true
	}
	// No majority agrees now, so a time that was agreed earlier goes on, unless the votes refute it.
	var held, doubt belief
	holds := func(b belief) bool { return b.source == agreed && (!counted || b.agrees(bounds)) }
	for _, b := range p.beliefs {
		switch {
		case holds(b) && (held.source == unknown || b.lo > held.lo):
			held = b
		case b.source == disputed:
			doubt = b
		}
	}
	switch {
	case held.source == agreed && (p.voters == 0 || !holds(old)):
		return sharper(old, held.span), true
	case held.source == agreed && held.lo > old.hi && !held.agrees(old.span):
		return held, true // a monotonic clock may stop in a pause, but never runs ahead
	case holds(old) && counted:
		return p.anchor(old), true
	case holds(old) && held.source == agreed:
		return old, true
	case counted:
		return belief{disputed, bounds}, true
	case doubt.source == disputed && (p.voters == 0 || old.source != agreed):
		return doubt, true
	}
	return old, doubt.source == disputed
}

// median returns the range in which the median of all voters' clocks lies, whatever the silent
// ones show. counted is false if there is no such range, because most voters are silent. agree says
// whether the clocks at both ends of the range agree.
func (p poll) median() (bounds span, counted, agree bool) {
	majority := p.voters/2 + 1
	if p.voters == 0 || len(p.walls) < majority {
		return span{}, false, false
	}
	sorted := slices.SortedFunc(slices.Values(p.walls),
		func(a, b span) int { return cmp.Compare(a.middle(), b.middle()) })
	first, last := sorted[len(sorted)-majority], sorted[majority-1]
	return span{min(first.lo, last.lo), max(first.hi, last.hi)}, true, first.agrees(last)
}

// anchor ties a held time to the nearest wall clock, if that agrees with it. Otherwise the time
// would drift with the host's monotonic clock for as long as the third voter is down.
func (p poll) anchor(held belief) belief {
	nearest := slices.MinFunc(p.walls, func(a, b span) int {
		return cmp.Compare((a.middle() - held.middle()).Abs(), (b.middle() - held.middle()).Abs())
	})
	if nearest.agrees(held.span) {
		return sharper(held, nearest)
	}
	return held
}

// sharper returns the agreed time after a new measurement. A slow answer gives a wide span, so the
// old span still narrows it down if the two overlap.
func sharper(old belief, measured span) belief {
	if was := (span{old.lo - drift, old.hi + drift}); old.source == agreed && was.gap(measured) <= 0 {
		measured = span{max(was.lo, measured.lo), min(was.hi, measured.hi)}
	}
	return belief{agreed, measured}
}
