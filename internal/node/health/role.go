package health

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
)

// The states of the node's own role.
const (
	following   state = 1 << iota // It is a replica.
	heldDown                      // It is a replica that was a sick primary, and declines to lead.
	elected                       // It is the primary, and has not served yet.
	serving                       // It is the primary.
	handingOver                   // It hands the role to its heir.
	rebuffed                      // Its hand-over has failed.
	resigned                      // It declines, and so asks for a failover.
	reinstated                    // The failover that it asked for has promoted it again.

	leading = serving | handingOver | rebuffed | resigned | reinstated
)

const (
	// retryAfter is the pause after a hand-over that has failed.
	retryAfter = 30 * time.Second
	// failoverLeases is for how many leases a primary waits to be replaced.
	failoverLeases = 3
)

var roleTable = table{
	{leading, heldDown, "Another member leads, because this one gave way as sick, or by a failover",
		func(l *look, _ *member) bool {
			return !l.leads() && (l.role != serving && l.cause > 0 || l.HandedOver != l.epoch)
		}, (*look).holdDown},
	{leading | elected, following, "Another member leads",
		func(l *look, _ *member) bool { return !l.leads() }, nil},
	{following | heldDown, elected, "The view names it as the primary",
		func(l *look, _ *member) bool { return l.leads() }, nil},
	{heldDown, following, "Its hold-down is over",
		func(l *look, _ *member) bool { return !l.gaveUp.Runs(l.Now) }, nil},
	{elected, serving, "It has its lease", func(l *look, _ *member) bool { return l.Serves }, nil},

	{elected | serving | rebuffed, resigned, "It has an heir, and a hand-over would not work",
		(*look).needsFailover, nil},
	{serving, handingOver, "It has an heir, and runs under kvhost",
		func(l *look, m *member) bool {
			return l.heir != nil && l.Hosted && l.Serves && m.ailment < cluster.Unreachable
		}, func(l *look, m *member) {
			l.verdict.HandOver, l.verdict.Because = l.heir.Node, m.ailment
		}},
	{handingOver, rebuffed, "The hand-over has failed",
		func(l *look, _ *member) bool { return l.HandOverFailed }, nil},
	{handingOver, serving, "The hand-over did not begin, because an operator's command runs",
		func(l *look, _ *member) bool { return !l.HandingOver }, nil},
	{rebuffed, serving, "30 s have passed",
		func(l *look, _ *member) bool { return l.Now.Sub(l.entered) >= retryAfter }, nil},

	{resigned, reinstated, "A new term has begun",
		func(l *look, _ *member) bool { return l.isNewTerm() }, (*look).holdDown},
	// During a failover it has no lease, so it cannot tell whether it is still sick.
	{resigned, serving, "No failover has begun within three leases, and it needs none any more",
		func(l *look, m *member) bool {
			return l.Group.Transition.Kind != cluster.Failover && !l.hasJustResigned() &&
				!l.needsFailover(m)
		}, nil},
	// Slow writes are better than one failover after the other.
	{reinstated, serving, "It takes no writes, or 1/32 of its hold-down has passed",
		func(l *look, m *member) bool {
			return m.ailment >= cluster.FullDisk || l.isStranded() || l.isNewTerm() ||
				l.Now.Sub(l.entered) >= l.gaveUp.length/32
		}, nil},
}

// judgeRole decides whether the node gives up the primary's role.
func (l *look) judgeRole(t table) {
	if l.hangs() {
		l.hung = l.Now
	}
	l.self.ailment = l.storeTrouble()
	if l.leads() {
		l.self.ailment = max(l.self.ailment, l.diagnosePrimary())
		if heir := l.bestHeir(l.self.ailment); heir != nil && l.mayGiveWay(l.self.ailment, heir) {
			l.heir = heir
		}
	}
	// A state that waits for others ends the look. Any other may lead on at once.
	l.role = max(l.role, following)
	for next := t.next(l.role, l, l.self); next != l.role; next = t.next(next, l, l.self) {
		l.role = next
		l.entered = l.Now
		l.cause = l.self.ailment
		if next&(handingOver|resigned|reinstated) != 0 {
			return
		}
	}
}

func (l *look) holdDown(*member) { l.gaveUp = l.gaveUp.Start(l.Now) }

// needsFailover reports whether a sick primary should give way by a failover. A hand-over needs its
// disk, links and processors, many times, and a lease. All signs count, because the ailment names
// only the gravest of its faults.
func (l *look) needsFailover(self *member) bool {
	cause, heir := self.ailment, l.heir
	switch {
	case heir == nil || cause == cluster.Well:
		return false
	case cause >= cluster.Unreachable, l.isStranded(),
		l.role&(rebuffed|resigned) != 0 && l.Now.Sub(l.entered) < retryAfter:
		return true
	case !l.Hosted:
		return false
	case cause == cluster.Starved: // its disk and links seem slower than they are
		return l.isBadlyStarved() || !l.Serves || self.slow && self.Lag > l.Lease+2*self.Delay
	}
	badLink := cause == cluster.SlowLink || heir.Link.BadFor > 0 // one slow exchange proves nothing
	return l.isBadlyStarved() || self.slow && self.Lag > l.Lease/5 ||
		badLink && heir.Link.RoundTrip-heir.Link.Distance > l.Lease/5
}

// mayGiveWay applies the hold-downs. A sick primary may always give way to a member that has not
// given up the role lately. To any other, it does so once in its own hold-down. So two sick hosts
// pass the role on ever more rarely. One that serves no write at all waits for a part of that time
// only, and a full one not at all, since the heir has said that it has space.
func (l *look) mayGiveWay(cause cluster.Ailment, heir *member) bool {
	switch g := l.Group; {
	case l.isStranded():
	case cause == cluster.FailedStore, // it gets no lease anyway
		cause == cluster.HungDisk && !(l.hangs() && l.Leased): // it is over, or all disks hang
		return false
	case cause > cluster.Starved:
	case l.moved.Runs(l.Now), // the load may follow the role, and the zone may fail again
		l.View.Placement.Paused,
		cause == cluster.Well && !(g.Move.IsZero() && g.Splitting.IsZero()):
		return false
	}
	return !l.gaveUp.Runs(l.Now) || !heir.Health.Declines || cause == cluster.FullDisk ||
		(cause >= cluster.Unreachable || l.isStranded()) &&
			max(l.silence(l.self), l.silence(heir)) >= l.gaveUp.length/8
}

// awaitsFailover reports whether the node has just asked for a failover, or is about to. It removes
// nobody that lives meanwhile: only members in sync can take over.
func (l *look) awaitsFailover() bool {
	if l.role == resigned {
		return l.hasJustResigned()
	}
	return l.reachesTooFew(Period) && l.bestHeir(cluster.Unreachable) != nil
}

func (l *look) hasJustResigned() bool { return l.Now.Sub(l.entered) < l.failoverTime() }

// failoverTime returns how long a primary waits to be replaced.
func (l *look) failoverTime() time.Duration {
	return sched.Stretch(failoverLeases*l.Lease, l.self.Delay)
}
