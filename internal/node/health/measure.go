package health

import (
	"cmp"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
)

// A member is sick if a measure of it exceeds both a fixed limit and what the others excuse. Each
// member in sync excuses excuseFactor times the worst that it has shown itself, up to a maximum.
// So hosts that take turns at being bad are all well, and one that stays bad is still found.
const (
	excuseFactor = 3
	// Within recent, costs and breaks fade to about a third. Excuses do so within lately.
	recent, lately = 20 * time.Second, 15 * time.Minute

	// How long one stall may last. Healthy flushes stall for 300 ms now and then.
	stallLimit, stallMax = 500 * time.Millisecond, 3 * time.Second
	// How long a replica may hold writers up: without a pause, and now and then.
	runLimit, costLimit, costMax = time.Second, 3 * time.Second, 15 * time.Second
	// How long a replica may stand out as starved.
	starvedLimit, starvedMax = 2 * time.Second, 15 * time.Second
	// breakLimit lets a link break twice.
	breakLimit = 2 * time.Second

	// lagFloor is how much longer than twice the others' time a member may take.
	lagFloor = 10 * time.Millisecond
	// recordTurns is how many turns of the scheduler a record may take between busy hosts: to be
	// sent, received, stored and acknowledged.
	recordTurns = 4
	// busyWindow is about the time in which the members' shares of busy time are compared.
	busyWindow = time.Second
	// window is how long a scheduling delay, or a member that was gone, explains other signs.
	window = 5 * time.Second
)

func lag(m *member) time.Duration { return max(m.Lag, m.Stall) }

// standsOut reports whether one time is so much longer than another that work should go elsewhere.
func standsOut(slow, other time.Duration) bool { return slow > 2*other+lagFloor }

// fade returns what is left of an amount after the time since the last look.
func (l *look) fade(amount, within time.Duration) time.Duration {
	return time.Duration(float64(amount) * float64(within) / float64(within+l.passed))
}

// measure notes the signs of this look in the histories, and finds out what ails each replica.
func (l *look) measure() {
	for _, m := range l.all { // first, because each member is compared with the others
		m.busy = l.fade(m.busy, busyWindow) + m.Busy
	}
	for _, m := range l.all {
		m.starved += max(l.passed, 1)
		if !l.standsOutAsStarved(m) {
			m.starved = 0
		}
		if m.Delay >= sched.StarvedFrom {
			m.delayed = l.Now
		}
		m.cost = l.fade(m.cost, recent)
		m.breaks, m.ends = l.fade(m.breaks, recent), l.fade(m.ends, recent)
		if l.Serves {
			l.measurePace(m)
		}
		l.learn(m)
	}
	l.self.apart = since(l.self.apart, l.leads() && !l.Serves, l.Now)
	for _, m := range l.others {
		m.ailment = m.Health.Trouble
		if !l.Serves {
			continue
		}
		if m.ailment == cluster.HungDisk && l.stays(m) && m.Stall < l.excused(m).stall {
			m.ailment = cluster.Well // it does not know that the other disks stall too
		}
		m.ailment = m.ailment.Worse(l.diagnose(m))
	}
}

// learn updates what a member excuses. One that is kept out is no measure for the others.
func (l *look) learn(m *member) {
	note := func(excuse *time.Duration, shown, most time.Duration, counts bool) {
		*excuse = l.fade(*excuse, lately)
		if counts && l.stays(m) {
			*excuse = max(*excuse, min(excuseFactor*shown, most))
		}
	}
	note(&m.excuses.stall, m.Stall, stallMax, m.slow)
	note(&m.excuses.cost, m.cost, costMax, m.slow)
	note(&m.excuses.starved, m.starved, starvedMax, true)
}

// excused returns what the others excuse in m. They excuse a load only if each has had one.
func (l *look) excused(m *member) excuses {
	e := excuses{starved: starvedMax}
	for _, o := range l.all {
		x := o.excuses
		if o != m {
			e = excuses{max(e.stall, x.stall), max(e.cost, x.cost), min(e.starved, x.starved)}
		}
	}
	return e
}

// standsOutAsStarved compares scheduling delays. A primary must stand out from one successor, and a
// replica from all that would stay.
func (l *look) standsOutAsStarved(m *member) bool {
	better := l.hosts(func(o *member) bool {
		return l.stays(o) && sched.StandsOut(m.Delay, o.Delay)
	})
	return m == l.self && better > 0 || better >= l.least && sched.StandsOut(m.Delay, l.self.Delay)
}

func (l *look) measurePace(m *member) {
	rest, enough := l.without(m, l.takesLog, lag)
	rest = max(rest, m.Link.Distance)
	// Between busy hosts, chance decides how many turns of the scheduler a record takes.
	if l.hosts(func(o *member) bool { return !o.Gone && o.Delay < sched.CalmBelow }) == 0 {
		rest = max(rest, recordTurns*min(l.self.Delay, m.Delay))
	}
	if m.slow = enough && standsOut(lag(m), rest) && !l.onlyQueues(m, rest); m.slow {
		busy := min(max(m.Busy, m.Stall), l.passed)
		held := time.Duration(float64(busy) * float64(lag(m)-rest) / float64(lag(m)))
		m.cost, m.run = m.cost+held, m.run+held
	} else {
		m.run = 0
	}
	if m.Broke {
		m.noteBreak()
	}
	if m.Gone {
		m.missed = l.Now
	}
	m.shutOut = since(m.shutOut, m.Link.ShutOut, l.Now)
	m.behind = since(m.behind, !m.CaughtUp, l.Now)
	m.apart = since(m.apart, !m.Connected && m != l.self, l.Now)
}

func (l *look) takesLog(m *member) bool { return l.stays(m) || l.follows(m) }

// onlyQueues reports whether a member lags only because writers are as fast as the whole group.
// Their queue then forms at the slowest member, however little slower that is, and without it would
// form at the next. rest is the lag of the others.
func (l *look) onlyQueues(m *member, rest time.Duration) bool {
	if !l.stays(m) || standsOut(max(m.Lag-m.Queued, m.Stall), rest) {
		return false
	}
	// All take the same records, so those that are idle for a third of the time are much faster.
	busy, _ := l.without(m, l.takesLog, func(o *member) time.Duration { return o.busy })
	if 3*busy < 2*m.busy {
		return false
	}
	// A delay on its link looks like a queue too. Exchanges with its host show that delay, but they
	// also wait behind the log on a link that is full. The other links are then nearly full too.
	transit, _ := l.without(m, l.takesLog, func(o *member) time.Duration {
		if o == l.self {
			return 0
		}
		return lag(o) - o.Link.Commit - o.Link.Distance
	})
	return !m.linkIsSlow() || transit > max(lagFloor, rest/2)
}

// linkIsSlow reports whether exchanges with a member's host explain half of its lag.
func (m *member) linkIsSlow() bool {
	return m.Link.BadFor > 0 && m.Link.RoundTrip-m.Link.Distance >= (lag(m)-m.Link.Distance)/2
}

// noteBreak counts a link that has ended. A member that catches up also ends its link if it falls
// behind the log, so that counts against it only beside another sign. It always counts against the
// primary, which is blamed only if most links break: a link that never lasts has put its member out
// of the set by the second break. Only a new copy is left out, since it may just have no room.
func (m *member) noteBreak() {
	againstIt := m.Required || !m.Out.MayThrottle() || m.Link.Flaps || m.starved > 0
	if againstIt {
		m.breaks += time.Second
	}
	if againstIt || !m.Joining || m.Restarted {
		m.ends += time.Second
	}
}

// isStarved reports whether a member has stood out as starved for too long.
func (l *look) isStarved(m *member, limit time.Duration) bool {
	return m.starved > limit && m.starved > l.excused(m).starved
}

// isCostly reports whether a member holds writers up, and has done so for too long. The limits are
// multiplied by times.
func (l *look) isCostly(m *member, times time.Duration) bool {
	return m.slow && (min(m.run, m.cost) >= times*runLimit || m.cost >= times*costLimit) &&
		m.cost >= l.excused(m).cost
}

// stalls reports whether a replica alone has made no progress for too long.
func (l *look) stalls(m *member) bool {
	stall, limit := m.Stall, sched.Stretch(stallLimit, l.self.Delay)+4*m.Link.Distance
	if !m.Required {
		stall = m.Lag
	}
	if m.Large { // the replica tells only now and then that parts of the record arrive
		limit = l.graveLimit(m)
	}
	return m.slow && stall >= limit && stall >= l.excused(m).stall
}

// diagnose returns what the primary finds wrong with a replica.
func (l *look) diagnose(m *member) cluster.Ailment {
	switch {
	case m.breaks > breakLimit && !m.Gone && l.quick() && l.self.starved == 0:
		return l.explain(m)
	case m.Gone, !m.Out.IsZero() && lasted(m.apart, l.stretch(stallLimit, m), l.Now):
		return cluster.Unreachable
	case l.Patient:
	case l.isStarved(m, starvedLimit):
		return cluster.Starved
	case !l.Hosted, l.self.starved > 0: // a starved primary reads all answers late
	case l.stalls(m), l.isCostly(m, 1):
		return l.explain(m)
	}
	return cluster.Well
}

// explain returns why a replica holds writers up. It names only a cause for which there is a sign.
func (l *look) explain(m *member) cluster.Ailment {
	switch {
	case m.starved > 0, l.Now.Sub(m.delayed) < window && l.Now.Sub(l.self.delayed) >= window:
		return cluster.Starved
	case m.breaks > breakLimit:
		return cluster.SlowLink
	case m.Link.Commit >= (lag(m)-m.Link.Distance)/2:
		return cluster.SlowDisk
	case !m.Connected, m.Link.Silent && l.stalls(m):
		return cluster.Unreachable
	case m.linkIsSlow():
		return cluster.SlowLink
	}
	return cluster.Unknown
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

// silence returns how long a replica has stalled, or has had no link. It need not lack anything:
// the writers may not get through to this node either.
func (l *look) silence(m *member) time.Duration {
	return max(m.Stall, l.Now.Sub(cmp.Or(m.apart, l.Now)))
}
