package health

import (
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/sched"
)

// The node looks every Period while records are under way, and every IdlePeriod otherwise.
const (
	Period     = 100 * time.Millisecond
	IdlePeriod = 250 * time.Millisecond
	// lateLook is the time between two looks that shows that this process was stopped.
	lateLook = IdlePeriod + 150*time.Millisecond
)

// Judge returns what a member should do about the signs that it sees, and its next memory.
func Judge(past Memory, s Signs) (Verdict, Memory) {
	l := &look{Signs: s, Memory: past, least: Least(s.Group, s.MinInSync)}
	l.recall()
	if l.blind {
		said := l.said // the view may not show it yet
		if l.epoch != s.Group.Epoch {
			said = s.Self.Health
		}
		return Verdict{Trouble: said.Trouble, Declines: said.Declines}, l.Memory
	}
	l.measure()
	l.judgeSelf()
	l.said = cluster.Health{Trouble: l.verdict.Trouble, Declines: l.verdict.Declines}
	if l.Serves {
		l.judgeReplicas()
	}
	for _, m := range l.all {
		l.members[m.MemberID] = m.history
	}
	return l.verdict, l.Memory
}

// look is one call of Judge.
type look struct {
	Signs
	Memory
	verdict   Verdict
	least     int
	postponed bool          // it will ask for a failover when a hold-down allows
	passed    time.Duration // since the last look

	self   *member
	others []*member
	all    []*member // self comes first
}

// member is all that a look knows of one member.
type member struct {
	Member
	history
	host    cluster.HostInfo
	slow    bool            // its lag stands out at this look
	ailment cluster.Ailment // by its signs, whether or not the set can spare it
}

// recall brings the memory up to this look.
func (l *look) recall() {
	if !l.looked.IsZero() {
		l.passed = max(0, l.Clock-l.clock)
	}
	// After a stop of this process, the answers of the others still wait to be read. So one look is
	// left out, but never two in a row: in a starved process all of them come late.
	late := l.passed >= lateLook
	l.looked, l.clock, l.blind = l.Now, l.Clock, late && !l.blind
	if l.pauses = l.pauses.add(0, l.Now, pauseWindow); late {
		l.pauses = l.pauses.add(l.passed-IdlePeriod, l.Now, pauseWindow)
	}
	if l.blind {
		return
	}
	old, newTerm := l.members, l.epoch != l.Group.Epoch
	l.members, l.passed = make(map[cluster.MemberID]history, len(old)), min(l.passed, lateLook)
	for _, signs := range append([]Member{l.Self}, l.Others...) {
		m := &member{Member: signs, history: old[signs.MemberID]}
		m.host = l.View.Hosts[m.Node.Host()]
		if newTerm {
			m.history = history{lasting: m.lasting, breaks: l.breaksOfNewTerm(m)}
		}
		if newTerm || m.CaughtUp {
			m.checked = l.View.Nodes[m.Node].Incarnation
		}
		l.all = append(l.all, m)
	}
	l.self, l.others = l.all[0], l.all[1:]
	if newTerm {
		l.beginTerm()
	}
}

// breaksOfNewTerm returns the breaks of a member's link with which a term begins. A primary whose
// links flap may be back just in time to win each failover. Every such failover counts as a break,
// or that primary would never see more than one.
func (l *look) breaksOfNewTerm(m *member) tally {
	if l.primary != l.Self.Node || l.Group.Primary != l.Self.MemberID || !l.hasLed {
		return nil
	}
	return m.breaks.add(1, l.Now, pauseWindow)
}

// stays reports whether writers will go on waiting for a member.
func (l *look) stays(m *member) bool { return m == l.self || m.InSync && m.Out.IsZero() }

// hosts counts the hosts that have a member for which ok holds.
func (l *look) hosts(ok func(*member) bool) int {
	var hosts []string
	for _, m := range l.all {
		if ok(m) && !slices.Contains(hosts, m.Node.Host()) {
			hosts = append(hosts, m.Node.Host())
		}
	}
	return len(hosts)
}

// without returns how long a write would take without m, if it waited for as few of the members
// that count as it may, and each took as long as the function says. enough is false if too few
// count.
func (l *look) without(
	m *member, counts func(*member) bool, takes func(*member) time.Duration,
) (write time.Duration, enough bool) {
	var rest []*member
	for _, o := range l.all {
		if o != m && counts(o) {
			rest = append(rest, o)
		}
	}
	slices.SortFunc(rest, func(a, b *member) int { return int(takes(a) - takes(b)) })
	for i, o := range rest {
		write = takes(o)
		if l.hosts(func(m *member) bool { return slices.Contains(rest[:i+1], m) }) >= l.least {
			return write, true
		}
	}
	return write, false
}

// stretch lengthens a limit for a member by its distance, and by the delays of both processes.
func (l *look) stretch(limit time.Duration, m *member) time.Duration {
	return sched.Stretch(limit, max(l.self.Delay, m.Delay)) + 4*m.Link.Distance
}

// quick reports whether slow replicas are sidelined.
func (l *look) quick() bool { return l.Hosted && !l.Patient }
