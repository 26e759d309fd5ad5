package health

import (
	"cmp"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
)

const (
	// hungLimit is how long the disk of a host's replica may make no progress before it says so. A
	// primary waits twice as long, so that the replicas of a group whose disks all stall say so
	// first.
	hungLimit = time.Second
	// hungFor is how long a member goes on saying so, or a slow disk would cause two decisions for
	// each commit.
	hungFor = 3 * time.Second
	// A primary also counts as starved if its process was recently stopped for pauseLimit in all.
	pauseLimit = 600 * time.Millisecond
	// A primary must be starved for so long, and for so many turns: reports reach it late.
	reliefAfter, reliefTurns = 3 * time.Second, 3
	// detourAfter is how long a link of the primary must be bad while a replica's is good.
	detourAfter = 4 * time.Second
	// shutOutAfter is how long other hosts must say that they cannot dial the primary's.
	shutOutAfter = 2500 * time.Millisecond
)

// storeTrouble returns what is wrong with the node's own store.
func (l *look) storeTrouble() cluster.Ailment {
	switch {
	case l.Failed:
		return cluster.FailedStore
	case l.Now.Sub(l.hung) < hungFor:
		return cluster.HungDisk
	case l.Full:
		return cluster.FullDisk
	}
	return cluster.Well
}

// hangs reports whether the node has waited too long for a disk that finishes no work at all. A disk
// that is only busy is judged by its pace, in comparison with the other members.
func (l *look) hangs() bool {
	limit := l.LagTimeout / 2
	if l.Hosted {
		limit = min(limit, hungLimit)
	}
	if l.leads() {
		limit = max(2*limit, l.excused(l.self).stall)
	}
	idle := l.Now.Sub(l.LastDiskStep)
	return min(l.self.Stall, idle) >= sched.Stretch(limit, l.self.Delay)
}

// diagnosePrimary returns what only a primary can find wrong with itself.
func (l *look) diagnosePrimary() cluster.Ailment {
	switch {
	case !l.Serves:
		if l.role&leading != 0 && l.isStarvedPrimary() || l.isStranded() {
			return cluster.Starved
		}
	case l.reachesTooFew(failoverLeases * l.Lease): // a new leader takes everybody for alive
		return cluster.Unreachable
	case !l.Hosted: // whoever drives nodes by hand decides which one leads
	case l.isStarvedPrimary():
		return cluster.Starved
	case l.isCostly(l.self, 2) && l.self.starved == 0:
		return cluster.SlowDisk
	case l.allLinksAreBad() || slices.ContainsFunc(l.others, l.isDetour):
		return cluster.SlowLink
	case l.pauses >= pauseLimit: // it may be over, and must not hide the causes above
		return cluster.Starved
	}
	return cluster.Well
}

func (l *look) isStarvedPrimary() bool {
	return l.Hosted && l.isStarved(l.self, max(reliefAfter, reliefTurns*l.self.Delay))
}

func (l *look) isBadlyStarved() bool { return l.self.starved > 0 && l.self.Delay > l.Lease/2 }

// isStranded reports whether a starved primary has served nothing for some leases. Its heartbeats
// keep it in its role, but its leases come too late to be of use. Only a failover ends that,
// whatever else ails it.
func (l *look) isStranded() bool {
	return l.isStarvedPrimary() && lasted(l.self.apart, l.failoverTime(), l.Now)
}

// reachesTooFew reports whether the set is about to become too small, although enough other members
// are well by all that the coordinator knows, one of them in sync. The fault may be this node's.
// A member counts as well once it has not been missed for proof.
func (l *look) reachesTooFew(proof time.Duration) bool {
	well := func(m *member) bool {
		return m != l.self && l.Now.Sub(m.missed) > proof && !m.Joining &&
			m.Health.Trouble < cluster.Unreachable && !l.View.Leaving(m.Member.Member)
	}
	silent := func(m *member) bool { // one that syncs acknowledges nothing yet
		return m != l.self && (l.silence(m) >= l.graveLimit(m) || l.isLost(m)) &&
			(m.CaughtUp || !m.Connected)
	}
	reached := func(m *member) bool { return (l.stays(m) || m.Out.StandsIn) && !silent(m) }
	return l.hosts(reached) < l.least && l.hosts(well) >= l.least &&
		slices.ContainsFunc(l.others, func(m *member) bool {
			return l.stays(m) && well(m) && l.silence(m) >= l.Lease*3/2 && silent(m)
		})
}

// allLinksAreBad reports whether so many replicas have links that break or flap, or cannot dial
// this host, that the fault is probably its own.
func (l *look) allLinksAreBad() bool {
	return l.hosts(func(m *member) bool {
		return m != l.self && m.Health.Trouble == cluster.Well && (m.ends > breakLimit ||
			lasted(m.shutOut, shutOutAfter, l.Now) || m.Link.Flaps && len(m.Link.Detours) > 0)
	}) >= l.least
}

// isDetour reports whether a member has a good link to a third host, to which this node has none.
// As the primary, it could serve both. For the sake of a member it gets the role even if it has
// lately given that up: mayGiveWay limits how often.
func (l *look) isDetour(m *member) bool {
	through := func(link Link) bool {
		return link.BadFor >= detourAfter && slices.Contains(link.Detours, m.Node.Host()) &&
			l.stays(m) && m.Health == cluster.Health{Declines: m.Health.Declines} &&
			m.Delay < sched.CalmBelow && !m.slow
	}
	return slices.ContainsFunc(l.others, func(third *member) bool {
		link := third.Link
		shows := link.Silent || !third.CaughtUp || lag(third) >= link.RoundTrip/2 // in the log too
		// Exchanges with a starved host succeed or fail by chance.
		return shows && through(link) && l.Now.Sub(third.delayed) > window
	}) || !m.Link.SeesLess && !m.Health.Declines && slices.ContainsFunc(l.Outsiders,
		func(link Link) bool { return link.Silent && m.Link.BadFor == 0 && through(link) })
}

// bestHeir returns the member that would lead better than this node, or nil. Without a cause, only
// a member in the primary zone would.
func (l *look) bestHeir(cause cluster.Ailment) (best *member) {
	rank := func(m *member) (rank int) {
		// A host's trouble outlasts its fault by up to an hour, so it rules no heir out.
		for _, flaw := range [...]bool{m.ailment != cluster.Well, m.Health.Declines,
			m.host.Trouble != "", m.host.Draining, !m.host.Preferred} {
			rank *= 2
			if flaw {
				rank++
			}
		}
		return rank
	}
	for _, m := range l.others {
		if l.stays(m) && !m.Gone && m.Node.Host() != l.self.Node.Host() && l.doesBetter(m, cause) &&
			(best == nil || cmp.Or(rank(m)-rank(best), cmp.Compare(lag(m), lag(best))) < 0) {
			best = m
		}
	}
	return best
}

func (l *look) doesBetter(m *member, cause cluster.Ailment) bool {
	// What this node finds wrong with m may be its own fault. Without a lease it has no link.
	badLinks := l.allLinksAreBad()
	fit := m.CaughtUp || !l.Serves || badLinks || l.role&(rebuffed|resigned) != 0 ||
		l.isBadlyStarved()
	// Slow writes for all hosts are better than none for one that m does not reach.
	if m.Link.SeesLess && cause < cluster.FullDisk && cause != cluster.SlowLink && l.Serves {
		return false
	}
	switch cause {
	case cluster.Well:
		return fit && m.host.Preferred && !l.self.host.Preferred && !m.host.Draining &&
			m.host.Trouble == "" && m.isWell() && !m.Health.Declines && m.Delay < sched.CalmBelow
	case cluster.Starved:
		// If the whole machine has stopped, the other hosts on it have had their delays too.
		return fit && !m.host.Draining && m.Health.Trouble == cluster.Well &&
			m.Delay < sched.CalmBelow && (l.self.starved > 0 || l.Now.Sub(m.delayed) > flapWindow)
	case cluster.SlowLink:
		return m.Health.Trouble == cluster.Well && (badLinks || fit && l.isDetour(m))
	case cluster.SlowDisk:
		return fit && (m.isWell() || badLinks && m.Health.Trouble == cluster.Well)
	case cluster.HungDisk: // this node cannot answer in the failover, to show that m lacks writes
		return m.Health.Trouble < cause && m.checked == l.View.Nodes[m.Node].Incarnation
	}
	return m.Health.Trouble < cause && (fit || cause > cluster.FullDisk)
}

// isWell also counts the trouble that the others excuse: it is enough to stay, but not to lead.
func (m *member) isWell() bool { return max(m.ailment, m.Health.Trouble) == cluster.Well }

func isBetter(a, than cluster.Ailment) bool { return a.Worse(than) != a }
