package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
)

// The states of a replica, as its primary sees it. The term holds them, as Member.Out.
const (
	in        state = 1 << iota // Writers wait for it, or will when it has caught up.
	recalled                    // Writers wait for it again, because the set has become too small.
	sidelined                   // It is sick, and follows. The term recalls it when it is needed.
	dropped                     // It is sick, and cannot be recalled.
	far                         // It is well, but far away. The term recalls it when it is needed.
	missing                     // It is outside the set, and has no link.

	sick = sidelined | dropped
)

const (
	// The first probation is LagTimeout, but at most probationMin. It doubles with each relapse.
	probationMin, probationMax = 5 * time.Second, time.Minute
	// StarvedProbation is the least for a starved member, because loads come in bursts.
	StarvedProbation = 2 * probationMin
	// forgiveAfter is how long a member must have been back for its next absence to be no relapse.
	forgiveAfter = time.Minute
	// farAfter is how long a member must be far. The first round trips may be slow.
	farAfter = 2500 * time.Millisecond
	// deafFor is how long the voters may take to find a leader that hears the others.
	deafFor = 15 * time.Second
	// causeEvery is how often the cause of an absence may change. Each change is a decision.
	causeEvery = 3 * time.Second
	// probeEvery is how often an idle group writes a record for a member that may be well again.
	probeEvery = time.Second
)

var memberTable = table{
	{in | recalled, dropped, "It is lost, and is not needed to replace this primary",
		func(l *look, m *member) bool {
			return m.Required && l.isLost(m) && !l.mayBeDeaf(m) &&
				(m.Gone || m.Health.Trouble == cluster.FailedStore || !l.awaitsFailover())
		}, (*look).sentence},
	// It costs nothing. The record only tells the operator why it is missing.
	{in, missing, "It is outside the set, and has had no link for `LagTimeout`",
		func(l *look, m *member) bool {
			return !m.Required && !m.Joining && !l.View.Leaving(m.Member.Member) &&
				lasted(m.apart, l.LagTimeout, l.Now)
		}, func(_ *look, m *member) { m.Out.Cause = m.ailment.Worse(cluster.Unreachable) }},
	{in, sidelined, "It is sick and follows, and enough better members stay",
		func(l *look, m *member) bool { return l.isSick(m) && l.spares(m) && l.follows(m) },
		(*look).sentence},
	// If the stand-in has lost its link too, the fault may be this node's.
	{in, dropped, "It is sick, and enough better members stay, or it stalls and one can stand in",
		func(l *look, m *member) bool {
			return l.isSick(m) && (l.spares(m) || m.Stall >= l.graveLimit(m) &&
				l.hosts(func(o *member) bool { return o.Out.StandsIn && l.follows(o) }) > 0 &&
				!l.awaitsFailover())
		}, (*look).sentence},
	{in, far, "With `SidelineFar`: it has been far for 2.5 s, and the set can spare it",
		func(_ *look, m *member) bool { return m.CaughtUp && m.kept >= farAfter },
		func(_ *look, m *member) { m.Out.Cause = cluster.Far }},

	{dropped | missing, in, "It follows, and writes are refused without it",
		func(l *look, m *member) bool {
			return !m.InSync && l.follows(m) && l.hosts(l.stays) < l.MinInSync
		}, nil},
	{sick, in, "It has kept pace for its probation, or a quarter of it if another member is sick",
		func(l *look, m *member) bool {
			// Large values, or slow disks everywhere, delay the members in sync as long as m.
			advances := func(o *member) bool { return l.stays(o) && o.Stall < l.graveLimit(o) }
			return m.mayReturn() && (l.follows(m) || !m.slow && l.hosts(advances) >= l.least) &&
				(m.kept >= m.Out.Probation || m.kept >= m.Out.Probation/4 && l.otherIsSick())
		}, nil},
	{sick, in, "It has restarted, and its probation is at most 10 s",
		func(l *look, m *member) bool {
			return m.mayReturn() && m.checked != l.View.Nodes[m.Node].Incarnation &&
				m.Out.Probation <= StarvedProbation
		}, nil},
	{sick, in, "It was starved, and now the others are too",
		func(l *look, m *member) bool {
			return m.mayReturn() && m.Out.Cause == cluster.Starved && m.delayed.Equal(l.Now) &&
				m.starved == 0 && m.ailment == cluster.Well && !m.slow && m.CaughtUp
		}, nil},
	{missing, in, "It has a link again",
		func(_ *look, m *member) bool { return m.mayReturn() && m.Connected }, nil},
	{far, in, "It is not far any more, is needed in sync, or is quicker than a sick member",
		func(l *look, m *member) bool {
			return m.mayReturn() && m.CaughtUp &&
				(!l.sparesFar(m) || !l.isFar(m) || l.otherIsSick() && l.slowerThan(m))
		}, nil},

	{far, sidelined, "It is sick",
		func(_ *look, m *member) bool { return m.ailment != cluster.Well }, (*look).sentence},
	{sidelined, dropped, "It is lost, its disk hangs, or it no longer follows",
		func(l *look, m *member) bool {
			return l.isLost(m) || !m.InSync && (m.Health.Trouble == cluster.HungDisk ||
				lasted(m.behind, l.graveLimit(m), l.Now) ||
				!l.follows(m) && m.Lag >= l.stretch(l.LagTimeout, m))
		}, nil},
	// If it began to stand in while it is needed, it would serve no probation.
	{dropped, sidelined, "It follows again, and the set is large enough without it",
		func(l *look, m *member) bool {
			return !m.InSync && l.follows(m) && m.Health.Trouble < cluster.HungDisk &&
				l.hosts(l.stays) >= l.least
		}, nil},
}

func (m *member) state() state {
	switch {
	case m.Recalled:
		return recalled
	case m.Out.IsZero():
		return in
	case m.Out.Cause == cluster.Far:
		return far
	case m.Out.Probation == 0:
		return missing
	case m.Out.StandsIn:
		return sidelined
	}
	return dropped
}

// judgeReplicas decides which members writers wait for.
func (l *look) judgeReplicas(t table) {
	l.verdict.Absences = map[cluster.MemberID]Absence{}
	for _, m := range l.others {
		old, from := m.Out, m.state()
		l.count(m)
		switch to := t.next(from, l, m); {
		case to&(in|recalled) == 0:
			m.Out.StandsIn = to&(sidelined|far) != 0
			if m.Out.Cause == old.Cause {
				l.review(m)
			}
			l.probe(m)
		case from != to: // only new signs count against it
			m.Out = Absence{}
			m.kept = 0
			m.cost = min(m.cost, l.othersCost(m))
			m.breaks, m.ends = 0, 0
		}
		if m.Out.Cause != old.Cause {
			m.changed = l.Now
		}
		if m.Out != old {
			l.verdict.Absences[m.MemberID] = m.Out
		}
		if m.CaughtUp || old.IsZero() && !m.Out.IsZero() {
			m.checked = l.View.Nodes[m.Node].Incarnation
		}
		if !l.stays(m) && m.Link.ShutOut && l.hosts(l.stays) < l.least {
			l.verdict.Dial = append(l.verdict.Dial, m.Node)
		}
		if l.stays(m) && l.isFar(m) {
			l.verdict.Far = append(l.verdict.Far, m.MemberID)
		}
	}
}

// count updates history.kept. A delay that the others have too does not count against a member.
func (l *look) count(m *member) {
	m.kept += l.passed
	switch {
	case m.Out.IsZero():
		if !l.sparesFar(m) || !l.isFar(m) || l.slowerThan(m) {
			m.kept = 0
		}
	case !m.CaughtUp || m.Gone || m.Broke, m.run >= stallLimit && (!l.follows(m) || l.quick() &&
		l.stalls(m)), l.quick() && l.isCostly(m, 1), l.isStarved(m, 0):
		m.kept = 0
	case l.quick() && m.slow && m.cost >= 2*l.othersCost(m):
		m.kept = max(0, m.kept-5*l.passed)
	}
}

func (l *look) othersCost(m *member) time.Duration {
	cost, _ := l.without(m, l.stays, func(o *member) time.Duration { return o.cost })
	return cost
}

// sentence gives a sick member its cause and its probation.
func (l *look) sentence(m *member) {
	first := min(l.LagTimeout, probationMin)
	if m.ailment == cluster.Starved {
		first = StarvedProbation
	}
	if l.Now.Sub(m.changed) > forgiveAfter && !m.Recalled {
		m.probation = 0
	}
	m.probation, m.kept = min(max(first, 2*m.probation), probationMax), 0
	m.Out = Absence{Cause: cmp.Or(m.ailment, cluster.Unreachable), Probation: m.probation}
}

// review keeps the cause of an absence true. A cause that is known stays until there is another.
func (l *look) review(m *member) {
	cause := m.Out.Cause
	switch {
	case isBetter(cluster.Unknown, m.ailment):
		cause = m.ailment
	case l.follows(m) && cause == cluster.HungDisk:
		cause = cluster.SlowDisk
	case l.follows(m) && cause == cluster.Unreachable:
		cause = cluster.Unknown
	}
	// Writers must not be throttled for each attempt to catch up on a link that keeps breaking.
	if l.Now.Sub(m.changed) >= causeEvery || m.breaks > breakLimit && m.Out.MayThrottle() ||
		m.Out.Cause == cluster.Unknown || cause == m.Health.Trouble && cause > m.Out.Cause {
		m.Out.Cause = cause
	}
}

// probe asks for a record if a member's disk has had nothing to commit for a while.
func (l *look) probe(m *member) {
	every := probeEvery
	if m.slow || m.Health.Trouble != cluster.Well {
		every *= 10
	}
	switch {
	case m.Kind != cluster.DiskStore || !m.CaughtUp || m.Out.Probation == 0 || m.starved > 0:
	case m.Busy > 0:
		l.probed = l.Now
	case l.Now.Sub(l.probed) >= every:
		l.probed, l.verdict.Probe = l.Now, true
	}
}

// isSick reports whether a member should leave the set, if the set can spare it.
func (l *look) isSick(m *member) bool {
	return m.ailment != cluster.Well && !l.Patient && (m.Required || m.Connected || m.Broke) &&
		!(m.Required && l.isLost(m)) && !l.View.Leaving(m.Member.Member)
}

// spares reports whether enough members stay that are better off than m.
func (l *look) spares(m *member) bool {
	ailment := m.ailment
	if l.stalls(m) { // whatever the cause, nothing arrives from it
		ailment = ailment.Worse(cluster.Unreachable)
	}
	return l.hosts(func(o *member) bool {
		return l.stays(o) && (o == l.self || o.CaughtUp) && (isBetter(o.ailment, ailment) &&
			o.Stall < stallLimit/2 || m.Stall > 2*max(lag(o), l.graveLimit(m)))
	}) >= l.least
}

// mayBeDeaf reports whether a member that seems gone is the last that could take over, and half of
// all hosts seem gone with it. Probably it lives, and only this host does not hear it.
func (l *look) mayBeDeaf(m *member) bool {
	gone := l.hosts(func(o *member) bool { return o != l.self && (o.Gone || !o.Connected) })
	limit := deafFor
	if link := m.Link; !link.Silent && !link.Flaps && !link.ShutOut { // its host answers well
		limit /= 5
	}
	// A new leader hears the members one by one, and reachesTooFew needs all of them.
	missed := m.Gone || m.Health.Trouble == cluster.Well && slices.ContainsFunc(l.others,
		func(o *member) bool { return l.Now.Sub(o.missed) < window })
	return l.Hosted && missed && m.InSync && l.silence(m) < limit && gone >= l.least &&
		2*gone >= len(l.View.Hosts) && l.hosts(l.stays) <= l.least
}

// mayReturn reports whether a member's removal is decided, and it has no trouble of its own.
func (m *member) mayReturn() bool { return !m.InSync && m.Health.Trouble == cluster.Well }

// otherIsSick reports whether a member stays only because the set cannot spare it.
func (l *look) otherIsSick() bool {
	return l.hosts(func(o *member) bool { return l.stays(o) && o.ailment != cluster.Well }) > 0
}

// isFar reports whether writes would be clearly quicker without a member, because of its distance.
func (l *look) isFar(m *member) bool {
	near, enough := l.without(m, l.stays, func(o *member) time.Duration { return o.Link.Distance })
	return enough && m.Link.Distance > near*5/4+lagFloor
}

// sparesFar reports whether a member may be sidelined for its distance. A copy must stay outside
// the primary's zone. The member must not be needed in sync either: to split, to move, or to lead.
// One that joins must enter the set once, because only then does the view count it as a copy.
func (l *look) sparesFar(m *member) bool {
	if !l.SidelineFar || l.View.Leaving(m.Member.Member) ||
		!l.Group.Splitting.IsZero() || slices.Contains(l.Group.Move.To, m.Node) ||
		m.host.Preferred && !l.self.host.Preferred || m.Joining || m.Unsure {
		return false
	}
	return slices.ContainsFunc(l.others, func(o *member) bool {
		return o != m && l.stays(o) && o.Node.Host() != l.self.Node.Host() &&
			(o.host.Zone == "" || o.host.Zone != l.self.host.Zone)
	})
}

// slowerThan reports whether writers wait longer for the others than they would for a far member.
func (l *look) slowerThan(m *member) bool {
	rest, _ := l.without(m, l.stays, lag)
	return rest > max(lag(m), m.Link.Distance)
}
