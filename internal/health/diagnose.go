package health

import (
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/sched"
)

const (
	// stallLimit is how long one stall of a replica may last. Healthy flushes stall for 300 ms now
	// and then.
	stallLimit = 500 * time.Millisecond
	// A replica is slow if it has held writers up for heldLimit within the last window.
	window    = 5 * time.Second
	heldLimit = window / 5
	// lagFloor is how much longer than twice the others' time a member may take.
	lagFloor = 10 * time.Millisecond
	// hiccupLimit is how often a link may break or stall within two windows.
	hiccupLimit = 3
	// starvedLimit is how long a replica must stand out as starved. A load that reaches all hosts
	// within that time sidelines nobody.
	starvedLimit = 2 * time.Second
	// recordTurns is how many turns of the scheduler a record may take between busy hosts: to be
	// sent, received, stored and acknowledged.
	recordTurns = 4
)

func lag(m *member) time.Duration { return max(m.Lag, m.Stall) }

// standsOut reports whether one time is so much longer than another that work should go elsewhere.
func standsOut(slow, other time.Duration) bool { return slow > 2*other+lagFloor }

// measure notes the signs of this look in the histories, and finds out what ails each replica.
func (l *look) measure() {
	for _, m := range l.all {
		m.starved = since(m.starved, l.isStarved(m), l.Now)
		if m.Delay >= sched.StarvedFrom {
			m.delayed = l.Now
		}
		if l.Serves {
			l.measurePace(m)
		}
	}
	for _, m := range l.others {
		if m.ailment = m.Health.Trouble; l.Serves {
			m.ailment = max(m.ailment, l.diagnose(m))
		}
	}
}

// isStarved reports whether a member's process stands out as starved. A primary must stand out from
// one successor, and a replica from all that would stay. Below feature.DelayReports, a host may
// report no delay, however busy it is.
func (l *look) isStarved(m *member) bool {
	if m.Delay == 0 || !feature.DelayReports.OpenAt(l.View.Level) {
		return false
	}
	better := l.hosts(func(o *member) bool {
		return l.stays(o) && sched.StandsOut(m.Delay, o.Delay)
	})
	if m == l.self {
		return better > 0
	}
	return better >= l.least && sched.StandsOut(m.Delay, l.self.Delay)
}

func (l *look) measurePace(m *member) {
	rest, enough := l.without(m, func(o *member) bool { return l.stays(o) || l.follows(o) }, lag)
	rest = max(rest, m.Link.Distance, recordTurns*l.sharedDelay())
	m.slow = enough && standsOut(lag(m), rest)
	held := time.Duration(0)
	if busy := min(max(m.Busy, m.Stall), l.passed); m.slow {
		held = time.Duration(float64(busy) * float64(lag(m)-rest) / float64(lag(m)))
	}
	m.held = m.held.add(held, l.Now, window)

	stalled, hiccup := m.Stall >= l.stretch(stallLimit, m) && standsOut(m.Stall, l.self.Lag), 0
	if m.Broke || stalled && !m.stalled {
		hiccup = 1
	}
	m.hiccups, m.stalled = m.hiccups.add(time.Duration(hiccup), l.Now, 2*window), stalled
	if m.breaks = m.breaks.add(0, l.Now, pauseWindow); m.Broke {
		m.breaks = m.breaks.add(1, l.Now, pauseWindow)
	}
	if m.Stall > stallLimit/2 {
		m.waited = l.Now
	}
	if m.Gone {
		m.missed = l.Now
	}
	m.shutOut = since(m.shutOut, m.Link.ShutOut, l.Now)
	m.behind, m.apart = since(m.behind, !m.CaughtUp, l.Now), since(m.apart, !m.Connected, l.Now)
}

// sharedDelay returns the least scheduling delay of the members, or 0 if one of them is calm. If
// all are busy, chance decides whether a record takes one turn or several. Such a difference
// between two members says nothing about their disks or links.
func (l *look) sharedDelay() time.Duration {
	least := l.self.Delay
	for _, m := range l.others {
		if !m.Gone {
			least = min(least, m.Delay)
		}
	}
	if least < sched.CalmBelow {
		return 0
	}
	return least
}

// diagnose returns what the primary finds wrong with a replica.
func (l *look) diagnose(m *member) cluster.Ailment {
	limit := sched.Stretch(l.longestStall(m), l.self.Delay) + 4*m.Link.Distance
	switch slow := m.held.sum() >= heldLimit; {
	case m.Gone, !m.Out.IsZero() && lasted(m.apart, limit, l.Now):
		return cluster.Unreachable
	case l.Patient:
	case lasted(m.starved, starvedLimit, l.Now):
		return cluster.Starved
	case !l.Hosted, !l.self.starved.IsZero(): // a starved primary reads all answers late
	case slow && (m.Link.Silent || m.Quiet >= l.graveLimit(m)),
		m.Required && m.slow && m.Stall >= limit && !slow:
		return l.blame(m, cluster.Unreachable)
	case len(m.hiccups) >= hiccupLimit && !slow, slow && !m.CaughtUp,
		slow && m.Link.RoundTrip-m.Link.Distance >= (m.Lag-m.Link.Distance)/2:
		return l.blame(m, cluster.SlowLink)
	case slow:
		return l.blame(m, cluster.SlowDisk)
	}
	return cluster.Well
}

// longestStall returns how long one stall of a replica may last. That is shorter if exchanges with
// its host fail or stall, and those with the others do not: no flush explains that. If its port is
// closed, all exchanges fail, and cannot show whether its link also flaps.
func (l *look) longestStall(m *member) time.Duration {
	flapsToo := func(o *member) bool { return o.Node.Host() != m.Node.Host() && o.Link.Flaps }
	if m.Link.Flaps && !slices.ContainsFunc(l.others, flapsToo) {
		return stallLimit / 2
	}
	return stallLimit
}

// blame returns a cause, unless the member's processors explain its signs better.
func (l *look) blame(m *member, cause cluster.Ailment) cluster.Ailment {
	if !m.starved.IsZero() || l.Now.Sub(m.delayed) < window && l.Now.Sub(l.self.delayed) >= window {
		return cluster.Starved
	}
	return cause
}

// isLost reports whether writers must stop waiting for a member, however small the set becomes.
// They are then refused cleanly, and do not hang.
func (l *look) isLost(m *member) bool {
	return m.Gone || m.Health.Trouble == cluster.FailedStore ||
		m.Stall >= sched.Stretch(l.LagTimeout, max(l.self.Delay, m.Delay))
}

// graveLimit returns for how long a member may stall before the primary looks for another way. By
// then it knows whether the coordinator still hears that member.
func (l *look) graveLimit(m *member) time.Duration {
	if l.quick() {
		return l.stretch(l.Lease*3/2, m)
	}
	return l.stretch(max(l.Lease*3/2, l.LagTimeout), m)
}

// follows reports whether a member takes the log, at whatever pace.
func (l *look) follows(m *member) bool {
	return m.CaughtUp && !m.Gone && m.Health.Trouble != cluster.FailedStore &&
		(m.Busy == 0 || lag(m) < l.graveLimit(m))
}

// isFar reports whether writes would be clearly quicker without a member, because of its distance.
func (l *look) isFar(m *member) bool {
	near, enough := l.without(m, l.stays, func(o *member) time.Duration { return o.Link.Distance })
	return enough && m.Link.Distance > near*5/4+lagFloor
}
