package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/feature"
	"github.com/hessonite/kv/internal/sched"
)

const (
	// The first probation is LagTimeout, but at most probationMin. It doubles with each relapse.
	probationMin = 5 * time.Second
	probationMax = time.Minute
	// StarvedProbation is the least for a starved member, because loads come in bursts.
	StarvedProbation = 2 * probationMin
	// forgiveAfter is how long a member must have been back for its next absence to be no relapse.
	forgiveAfter = time.Minute
	// deafFor is how long the voters may take to find a leader that hears the others.
	deafFor = 15 * time.Second
	// causeEvery is how often the cause of an absence may change at first. Each change is a
	// decision.
	causeEvery = 3 * time.Second
	// probeEvery is how often an idle group writes a record for a member on probation. It does so
	// ten times more rarely while the member is slow.
	probeEvery = time.Second
)

// judgeReplicas decides which members writers wait for.
func (l *look) judgeReplicas() {
	for _, m := range l.others {
		var next Absence
		if m.Out.IsZero() {
			m.process, m.kept = l.View.Nodes[m.Node].Incarnation, 0
			next = l.dismiss(m)
		} else if l.noteOut(m); l.mayReturn(m) {
			next, m.held, m.hiccups = Absence{}, nil, nil // only new signs count against it
		} else {
			next = l.review(m)
			l.probe(m)
		}
		if next.MayThrottle() && l.keepsBreaking(m) { // that counts as a relapse
			m.probation = l.relapse(m.probation, 2*probationMin, m.seenOut)
			next.Cause, next.Probation = cluster.Unreachable, m.probation
		}
		if next != m.Out {
			l.rule(m, next)
		}
		if !l.stays(m) && m.Link.ShutOut && l.hosts(l.stays) < l.least {
			l.verdict.Dial = append(l.verdict.Dial, m.Node)
		}
		if l.stays(m) && l.isFar(m) {
			l.verdict.Far = append(l.verdict.Far, m.MemberID)
		}
	}
}

func (l *look) noteOut(m *member) {
	if m.Out.Cause == cluster.Far {
		m.seenFar = l.Now
	} else {
		m.seenOut = l.Now
	}
	if m.Out.Cause == cluster.SlowLink && !m.began.IsZero() && l.Now.Sub(m.missed) > forgiveAfter {
		m.cutOff = l.Now
	}
}

func (l *look) rule(m *member, a Absence) {
	if l.verdict.Absences == nil {
		l.verdict.Absences = map[cluster.MemberID]Absence{}
	}
	if m.Out.IsZero() {
		m.began = l.Now
	}
	if a.Cause != m.Out.Cause {
		m.changed = l.Now
	}
	l.verdict.Absences[m.MemberID], m.Out = a, a
}

// dismiss returns why a member that is not kept out should be, or the zero Absence.
func (l *look) dismiss(m *member) Absence {
	m.far = since(m.far, l.sparesFar(m) && l.isFar(m) && !l.slowerThan(m), l.Now)
	switch {
	case m.Required && l.isLost(m):
		if l.mayBeDeaf(m) {
			break
		}
		if m.Gone || m.Health.Trouble == cluster.FailedStore || !l.awaitsFailover() {
			return l.sentence(m, cmp.Or(m.ailment, cluster.Unreachable))
		}
	case m.Recalled, l.View.Leaving(m.Member.Member):
	case !m.Required && !m.Connected:
		// It costs nothing. The record only tells the operator why it is missing.
		if !m.Joining && lasted(m.apart, l.LagTimeout, l.Now) {
			return Absence{Cause: max(m.ailment, cluster.Unreachable)}
		}
	case m.ailment != cluster.Well && l.Patient:
	case m.ailment != cluster.Well && l.spares(m):
		a := l.sentence(m, m.ailment)
		a.StandsIn = l.follows(m)
		return a
	case m.ailment != cluster.Well && m.Stall >= l.graveLimit(m) && l.hasStandIn() &&
		!l.awaitsFailover():
		return l.sentence(m, m.ailment)
	case m.CaughtUp && lasted(m.far, l.nextFarDelay(m), l.Now):
		m.farDelay = l.nextFarDelay(m)
		return Absence{Cause: cluster.Far, StandsIn: true}
	}
	return Absence{}
}

// keepsBreaking reports whether the link of a member outside the set has just broken once more, and
// the set is large enough. Writers must not be throttled for each of its attempts to catch up.
// Exchanges with a starved host have so much time that they may not show the flaps.
func (l *look) keepsBreaking(m *member) bool {
	return l.quick() && !m.InSync && !m.Required && l.hosts(l.stays) >= l.least &&
		m.Broke && (m.Link.Flaps || !m.starved.IsZero()) && len(m.breaks) >= hiccupLimit
}

// mayBeDeaf reports whether a member that seems gone is the last that could take over, and half of
// all hosts seem gone with it. The voters could hardly decide its removal then, unless it lives and
// only this host does not hear it. Without that member, nobody could replace this node.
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

// sentence returns the absence of a member that was found sick.
func (l *look) sentence(m *member, cause cluster.Ailment) Absence {
	first := min(l.LagTimeout, probationMin)
	if cause == cluster.Starved {
		first = StarvedProbation
	}
	m.probation, m.kept = l.relapse(m.probation, first, m.seenOut), 0
	return Absence{Cause: cause, Probation: m.probation}
}

// nextFarDelay returns how long a member must be far before it is sidelined. The first round trips
// may be slow, and the near replica may fail again.
func (l *look) nextFarDelay(m *member) time.Duration {
	return l.relapse(m.farDelay, probationMin/2, m.seenFar)
}

// relapse returns twice the last time if what it was for ended a short while ago, or else first.
func (l *look) relapse(last, first time.Duration, ended time.Time) time.Duration {
	if l.Now.Sub(ended) > forgiveAfter {
		return first
	}
	return min(max(first, 2*last), probationMax)
}

// spares reports whether enough members stay that are better off than m.
func (l *look) spares(m *member) bool {
	return l.hosts(func(o *member) bool {
		return l.stays(o) && o.ailment < m.ailment && (o == l.self || o.CaughtUp) &&
			(l.Now.Sub(o.waited) >= stallLimit || m.Stall > 2*max(lag(o), l.graveLimit(m)))
	}) >= l.least
}

// hasStandIn reports whether a sidelined member could take the place of another now. If that one
// has lost its link too, the fault may be this node's, and only the other could take over.
func (l *look) hasStandIn() bool {
	return slices.ContainsFunc(l.others,
		func(m *member) bool { return m.Out.StandsIn && l.follows(m) })
}

// sparesFar reports whether a member may be sidelined for its distance. A copy must stay outside
// the primary's zone. The member must not be needed in sync either: to split, to move, or to lead.
// One that joins must enter the set once, because only then does the view count it as a copy.
func (l *look) sparesFar(m *member) bool {
	if !l.SidelineFar || !feature.Health.OpenAt(l.View.Level) ||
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

// mayReturn counts the time for which a member that is kept out has kept pace. It reports whether
// the member may enter the set again.
func (l *look) mayReturn(m *member) bool {
	switch {
	case !l.follows(m) && !l.isLevelWithTheSet(m), m.Broke, !m.starved.IsZero(),
		l.quick() && m.slow && lag(m) >= l.longestStall(m):
		m.kept = 0
	case l.quick() && m.slow, m.Out.Cause == cluster.Starved && m.Delay >= sched.CalmBelow:
		m.kept = max(0, m.kept-4*l.passed)
	default:
		m.kept += l.passed
	}
	process := l.View.Nodes[m.Node].Incarnation
	m.process = cmp.Or(m.process, process)
	switch {
	case m.InSync: // its removal is not decided yet
		return !m.Out.StandsIn && !l.isLost(m) && m.Stall < stallLimit && l.hosts(l.stays) < l.least
	case l.hosts(l.stays) < l.MinInSync && l.follows(m):
		return !m.Out.StandsIn // writes are refused without it; one that stands in is recalled
	case m.Health.Trouble != cluster.Well: // disks often fill one after the other
		return m.ailment == cluster.FullDisk && m.kept >= m.Out.Probation && l.hosts(
			func(o *member) bool { return l.stays(o) && o.ailment < cluster.FullDisk }) < l.least
	case m.Out.Cause == cluster.Far:
		return m.CaughtUp && (!l.sparesFar(m) || !l.isFar(m) || l.otherIsSick() && l.slowerThan(m))
	case m.Out.Probation == 0:
		return m.Connected
	case process != m.process && m.Out.Probation <= StarvedProbation:
		return true // a restart is the usual end of an absence, unless there were many
	case m.Out.Cause == cluster.Starved && m.Delay >= sched.StarvedFrom && m.starved.IsZero() &&
		m.ailment == cluster.Well && !m.slow:
		return m.CaughtUp // others are starved too
	case l.otherIsSick():
		return m.kept >= m.Out.Probation/4
	}
	return m.kept >= m.Out.Probation
}

// isLevelWithTheSet reports whether a member takes the log about as quickly as those that stay. A
// large value on narrow links delays them all.
func (l *look) isLevelWithTheSet(m *member) bool {
	advances := func(o *member) bool { return l.stays(o) && o.Stall < l.graveLimit(o) }
	rest, enough := l.without(m, advances, lag)
	return m.CaughtUp && !m.Gone && enough && lag(m) <= rest*5/4
}

// otherIsSick reports whether a member stays only because the set cannot spare it.
func (l *look) otherIsSick() bool {
	return slices.ContainsFunc(l.all,
		func(o *member) bool { return l.stays(o) && o.ailment != cluster.Well })
}

// review returns the absence of a member that stays out, as it is now.
func (l *look) review(m *member) Absence {
	a := m.Out
	every := min(max(causeEvery, m.changed.Sub(m.began)), probationMax)
	switch due := l.Now.Sub(m.changed) >= every; {
	case m.ailment == cluster.Well || m.ailment == a.Cause:
	case a.Cause == cluster.Far:
		a = l.sentence(m, m.ailment)
		a.StandsIn = m.Out.StandsIn
	case due || m.ailment == m.Health.Trouble && m.ailment > a.Cause:
		a.Cause = m.ailment
	}
	switch {
	case m.InSync:
		a.StandsIn = a.StandsIn && !l.isLost(m)
	case l.follows(m) && m.Health.Trouble < cluster.HungDisk:
		// It begins to stand in only while it is not needed. Otherwise it would serve no probation.
		a.StandsIn = a.StandsIn || l.hosts(l.stays) >= l.least
	case m.Gone, m.Health.Trouble >= cluster.HungDisk, lasted(m.behind, l.graveLimit(m), l.Now),
		m.Lag >= l.stretch(l.LagTimeout, m):
		a.StandsIn = false
	}
	return a
}

// probe asks for a record if a member's disk has had nothing to commit for a while.
func (l *look) probe(m *member) {
	every := probeEvery
	if m.slow || m.Health.Trouble != cluster.Well {
		every *= 10
	}
	switch {
	case m.Kind != cluster.DiskStore || !m.CaughtUp || m.Out.Probation == 0 || !m.starved.IsZero():
	case m.Busy > 0:
		l.probed = l.Now
	case l.Now.Sub(l.probed) >= every:
		l.probed, l.verdict.Probe = l.Now, true
	}
}
