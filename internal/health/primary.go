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
	// hungLimit is how long the disk of a host's replica may make no progress before it says so. A
	// primary waits twice as long, so that the replicas of a group whose disks all stall say so
	// first.
	hungLimit = time.Second
	// hungFor is how long a member goes on saying so, or a slow disk would cause two decisions for
	// each commit.
	hungFor = 3 * time.Second
	// slowLimit is for how long within a window the own disk of a primary may hold writers up.
	slowLimit = 2 * heldLimit
	// A primary also counts as starved if its process was stopped more than once within
	// pauseWindow, for pauseLimit in all.
	pauseWindow = 30 * time.Second
	pauseLimit  = 700 * time.Millisecond
	// reliefAfter is how long a primary must be starved before it hands over. It
	// also waits for reliefTurns turns of its scheduler, because the others' reports reach it late.
	reliefAfter = 3 * time.Second
	reliefTurns = 3
	// detourAfter is how long a link of the primary must be bad while a replica's is good.
	detourAfter = 4 * time.Second
	// shutOutAfter is how long other hosts must say that they cannot dial the primary's.
	shutOutAfter = 2500 * time.Millisecond
	// retryAfter is the pause after a hand-over that has failed.
	retryAfter = 30 * time.Second
	// failoverLeases is for how many leases a primary waits to be replaced.
	failoverLeases = 3
	// inVainLimit is how often a primary that can serve asks in vain to be replaced, before it
	// pauses. The group takes no writes during each failover.
	inVainLimit = 3
)

// beginTerm starts the hold-downs that a change of primary calls for.
func (l *look) beginTerm() {
	old, primary := l.primary, l.Group.Primary.Node
	// A primary that a failover has replaced while it ran was sick too, whether or not it knew.
	// One that was restarted only finds the view of its earlier process.
	if l.yielding || l.hasLed && old == l.Self.Node && old != primary && l.HandedOver != l.epoch {
		l.gaveUp = l.gaveUp.Start(l.Now)
	}
	// If failovers come unasked, keeping the role spares the group none.
	if l.resigned.IsZero() || old != primary {
		l.inVain, l.keepsRole = 0, HoldDown{}
	} else if l.inVain++; l.inVain >= inVainLimit {
		l.keepsRole = l.keepsRole.Start(l.Now)
	}
	l.epoch, l.primary = l.Group.Epoch, primary
	l.yielding, l.resigned, l.refused, l.unserved = false, time.Time{}, time.Time{}, time.Time{}
	if old != primary {
		l.pauses = nil // those of a replica may be long over
	}
	i := slices.IndexFunc(l.all, func(m *member) bool { return m.Node == old })
	if i >= 0 && old != primary && (l.all[i].Delay >= sched.CalmBelow ||
		l.all[i].host.Preferred && !l.View.Hosts[primary.Host()].Preferred) {
		l.moved = l.moved.Start(l.Now)
	}
}

// judgeSelf decides what the node says about itself, and whether it gives up the primary's role.
func (l *look) judgeSelf() {
	leads := l.Group.Primary == l.Self.MemberID
	l.unserved = since(l.unserved, leads && !l.Serves, l.Now)
	l.verdict.Trouble = l.diagnoseStore(leads)
	if l.self.ailment = l.verdict.Trouble; !leads {
		l.verdict.Declines = l.gaveUp.Runs(l.Now)
		return
	}
	if l.Serves {
		l.self.ailment, l.hasLed = max(l.self.ailment, l.diagnosePrimary()), true
		// If it removed its last replica now, nobody could take over once the fault is clear.
		l.postponed = l.self.ailment != cluster.Unreachable && l.reachesTooFew(Period)
	} else if l.hasLed && l.isStarvedPrimary() || l.isStranded() {
		l.self.ailment = max(l.self.ailment, cluster.Starved)
	}
	if l.HandOverFailed {
		l.refused = l.Now
	}
	// What it has said counts until the failover ends. It may hear of that late, and lose its lease
	// and its signs before.
	said := l.Self.Health
	if l.said.Declines && l.hasJustResigned() {
		said = l.said // the view may not show it yet
	}
	if l.Group.Transition.Kind == cluster.Failover || said.Declines && l.hasJustResigned() {
		l.verdict.Trouble, l.verdict.Declines = max(l.verdict.Trouble, said.Trouble), said.Declines
	} else if !l.HandingOver {
		l.giveWay()
	}
}

// diagnoseStore returns what is wrong with the node's own store.
func (l *look) diagnoseStore(leads bool) cluster.Ailment {
	if l.hangs(leads) {
		l.hung = l.Now
	}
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

// hangs reports whether the node's disk has made no progress for too long.
func (l *look) hangs(leads bool) bool {
	limit := l.LagTimeout / 2
	if l.Hosted {
		limit = min(limit, hungLimit)
	}
	if leads {
		limit *= 2
	}
	return l.self.Stall >= sched.Stretch(limit, l.self.Delay)
}

// diagnosePrimary returns what only a primary can find wrong with itself.
func (l *look) diagnosePrimary() cluster.Ailment {
	switch self := l.self; {
	case l.reachesTooFew(failoverLeases * l.Lease): // a new leader takes everybody for alive
		return cluster.Unreachable
	case !l.Hosted: // whoever drives nodes by hand decides which one leads
	case l.isStarvedPrimary():
		return cluster.Starved
	case self.held.sum() >= slowLimit && self.slow && self.starved.IsZero():
		return cluster.SlowDisk
	case l.allLinksAreBad() || slices.ContainsFunc(l.others, l.isDetour):
		return cluster.SlowLink
	case l.stopsNowAndThen(): // it may be over, and must not hide the causes above
		return cluster.Starved
	}
	return cluster.Well
}

func (l *look) isStarvedPrimary() bool {
	return l.Hosted && lasted(l.self.starved, max(reliefAfter, reliefTurns*l.self.Delay), l.Now)
}

// isStranded reports whether a starved primary has served nothing for some leases. Its heartbeats
// keep it in its role, but its leases come too late to be of use. Only a failover ends that,
// whatever else ails it.
func (l *look) isStranded() bool {
	return l.isStarvedPrimary() && lasted(l.unserved, l.failoverTime(), l.Now)
}

func (l *look) stopsNowAndThen() bool { return len(l.pauses) > 1 && l.pauses.sum() >= pauseLimit }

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

// silence returns how long a replica has stalled, or has had no link. It need not lack anything:
// the writers may not get through to this node either.
func (l *look) silence(m *member) time.Duration {
	if m.apart.IsZero() {
		return m.Stall
	}
	return max(m.Stall, l.Now.Sub(m.apart))
}

// allLinksAreBad reports whether so many replicas have links that break or stall, or cannot dial
// this host, that the fault is probably its own.
func (l *look) allLinksAreBad() bool {
	return l.hosts(func(m *member) bool {
		breaks := max(len(m.hiccups), len(m.breaks)) >= hiccupLimit ||
			l.Now.Sub(m.cutOff) < pauseWindow
		isNew := m.Joining && !m.Restarted // it also ends its link if it has no room for the data
		return m != l.self && m.Health.Trouble == cluster.Well &&
			(breaks && !isNew || lasted(m.shutOut, shutOutAfter, l.Now) ||
				m.Link.Flaps && len(m.Link.Detours) > 0)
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
		// A slow link must show in the log too. A member that is out with trouble of its own would
		// stay out under any primary, so only its host's requests count.
		shows := link.Silent || (third.Health.Trouble == cluster.Well || l.stays(third)) &&
			(!third.CaughtUp || lag(third) >= link.RoundTrip/2)
		// Exchanges with a starved host succeed or fail by chance.
		return shows && through(link) && l.Now.Sub(third.delayed) > window
	}) || !m.Link.SeesLess && !m.Health.Declines && slices.ContainsFunc(l.Outsiders,
		func(link Link) bool { return link.Silent && m.Link.BadFor == 0 && through(link) })
}

// giveWay gives up the primary's role if a member in sync would do better.
func (l *look) giveWay() {
	cause := l.self.ailment
	heir := l.heir(cause)
	switch {
	case heir == nil || cause == cluster.FailedStore:
		return
	case cause == cluster.HungDisk && !(l.hangs(true) && l.Leased) && !l.isStranded():
		return // it is over; or the voters' disks hang too, and so do those of the replicas
	case !l.mayGiveWay(cause, heir):
		l.postponed = cause == cluster.Unreachable
		return
	}
	failed := l.hasFailedToHandOver()
	switch {
	case cause >= cluster.Unreachable, failed && cause != cluster.Well, l.isStranded(),
		l.isTooSlowToHandOver(cause, heir):
		// A hand-over needs this node's disk, links and processors, many times. A failover does
		// not.
		if feature.Health.OpenAt(l.View.Level) {
			l.verdict.Trouble, l.verdict.Declines, l.yielding = cause, true, true
		}
		if l.Now.Sub(l.resigned) > HoldMin {
			l.resigned = l.Now
		}
	case l.Hosted && l.Serves && !failed:
		l.verdict.HandOver, l.verdict.Because = heir.Node, cause
		l.yielding = cause != cluster.Well
	}
}

// isTooSlowToHandOver reports whether a sick primary should ask for a failover at once. It looks at
// all signs, because the cause names only the gravest of the primary's faults.
func (l *look) isTooSlowToHandOver(cause cluster.Ailment, heir *member) bool {
	if cause == cluster.Well || !l.Hosted || !feature.Health.OpenAt(l.View.Level) {
		return false
	}
	if cause == cluster.Starved { // its disk and links seem slower than they are
		return l.isBadlyStarved() || l.self.slow && l.self.Lag > l.Lease+2*l.self.Delay ||
			!l.Serves // its leases come too late, and a hand-over needs one
	}
	badLink := cause == cluster.SlowLink || heir.Link.BadFor > 0 // one slow exchange proves nothing
	return l.isBadlyStarved() || l.self.slow && l.self.Lag > l.Lease/5 ||
		badLink && heir.Link.RoundTrip-heir.Link.Distance > l.Lease/5
}

func (l *look) isBadlyStarved() bool { return !l.self.starved.IsZero() && l.self.Delay > l.Lease/2 }

func (l *look) hasFailedToHandOver() bool { return l.Now.Sub(l.refused) < retryAfter }

// mayGiveWay applies the hold-downs. A sick primary may always give way to a member that has not
// given up the role lately. To any other, it does so once in its own hold-down. So two sick hosts
// pass the role on ever more rarely. One that serves no write at all waits for a part of that time
// only, and a full one not at all, since the heir has said that it has space.
func (l *look) mayGiveWay(cause cluster.Ailment, heir *member) bool {
	switch g := l.Group; {
	case l.keepsRole.Runs(l.Now) && cause < cluster.FullDisk && !l.isStranded():
		return false // slow writes are better than one failover after the other
	case cause > cluster.Starved, l.isStranded():
	case l.moved.Runs(l.Now): // the load may follow the role, and the zone may fail again
		return false
	case l.View.Placement.Paused:
		return false
	case cause == cluster.Well && !(g.Move.IsZero() && g.Splitting.IsZero()):
		return false
	}
	reports := feature.Health.OpenAt(l.View.Level)
	return !l.gaveUp.Runs(l.Now) ||
		reports && (!heir.Health.Declines || cause == cluster.FullDisk) ||
		l.isStranded() && lasted(l.unserved, l.gaveUp.length/8, l.Now) ||
		cause >= cluster.Unreachable && max(l.self.Stall, l.silence(heir)) >= l.gaveUp.length/8
}

// awaitsFailover reports whether the node has just asked for a failover, or is about to. It removes
// nobody that lives meanwhile: only members in sync can take over.
func (l *look) awaitsFailover() bool {
	return l.postponed || l.verdict.Declines && l.hasJustResigned()
}

func (l *look) hasJustResigned() bool { return l.Now.Sub(l.resigned) < l.failoverTime() }

// failoverTime returns how long a primary waits to be replaced.
func (l *look) failoverTime() time.Duration {
	return sched.Stretch(failoverLeases*l.Lease, l.self.Delay)
}

// heir returns the member that should lead in place of this node, or nil. Without a cause, only a
// member in the primary zone should.
func (l *look) heir(cause cluster.Ailment) *member {
	heirs := slices.DeleteFunc(slices.Clone(l.others), func(m *member) bool {
		return !l.stays(m) || m.Gone || m.Node.Host() == l.self.Node.Host() ||
			!l.doesBetter(m, cause)
	})
	if len(heirs) == 0 {
		return nil
	}
	last := func(b bool) int {
		if b {
			return 1
		}
		return 0
	}
	return slices.MinFunc(heirs, func(a, b *member) int {
		return cmp.Or(cmp.Compare(a.ailment, b.ailment),
			last(a.Health.Declines)-last(b.Health.Declines),
			// A host's trouble outlasts its fault by up to an hour, so it rules no heir out.
			last(a.host.Trouble != "")-last(b.host.Trouble != ""),
			last(a.host.Draining)-last(b.host.Draining),
			last(!a.host.Preferred)-last(!b.host.Preferred), cmp.Compare(lag(a), lag(b)))
	})
}

func (l *look) doesBetter(m *member, cause cluster.Ailment) bool {
	// What this node finds wrong with m may be its own fault. Without a lease it has no link.
	badLinks, ailment := l.allLinksAreBad(), m.ailment
	if badLinks {
		ailment = m.Health.Trouble
	}
	fit := m.CaughtUp || !l.Serves || badLinks || l.hasFailedToHandOver() || l.isBadlyStarved()
	switch cause {
	case cluster.Well:
		return fit && m.host.Preferred && !l.self.host.Preferred && !m.host.Draining &&
			m.host.Trouble == "" && m.ailment == cluster.Well && !m.Health.Declines &&
			m.Delay < sched.CalmBelow
	case cluster.Starved:
		// If the whole machine has stopped, the other hosts on it have had their delays too.
		return fit && !m.host.Draining && m.Health.Trouble == cluster.Well &&
			m.Delay < sched.CalmBelow &&
			(!l.self.starved.IsZero() || l.Now.Sub(m.delayed) > pauseWindow)
	case cluster.SlowLink:
		return m.Health.Trouble == cluster.Well && (badLinks || fit && l.isDetour(m))
	case cluster.SlowDisk:
		return fit && ailment == cluster.Well
	case cluster.FullDisk:
		return fit && ailment < cause
	case cluster.HungDisk: // this node cannot answer in the failover, to show that m lacks writes
		return m.Health.Trouble < cause && m.checked == l.View.Nodes[m.Node].Incarnation
	}
	return m.Health.Trouble < cause
}
