package health

import (
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock/sched"
)

// The node looks every Period while records are under way, and every IdlePeriod otherwise.
const (
	Period     = 100 * time.Millisecond
	IdlePeriod = 250 * time.Millisecond
	// lateLook is the time between two looks that shows that this process was stopped.
	lateLook = IdlePeriod + 150*time.Millisecond
)

// Judge returns what a member should do about the signs that it sees, and its next memory.
func Judge(past Memory, s Signs) (Verdict, Memory) { return judge(past, s, roleTable, memberTable) }

func judge(past Memory, s Signs, roles, members table) (Verdict, Memory) {
	l := &look{Signs: s, Memory: past, least: Least(s.Group, s.MinInSync)}
	l.tick()
	if !l.blind {
		l.recall()
		l.measure()
		l.judgeRole(roles)
		if l.Serves {
			l.judgeReplicas(members)
		}
		l.epoch, l.primary = s.Group.Epoch, s.Group.Primary.Node
		l.members = make(map[cluster.MemberID]history, len(l.all))
		for _, m := range l.all {
			l.members[m.MemberID] = m.history
		}
	}
	// A blind look must not ask for a failover of a term that it has not judged.
	l.verdict.Trouble = l.storeTrouble()
	l.verdict.Declines = l.role&(resigned|heldDown) != 0 && !(l.isNewTerm() && l.leads())
	if l.role == resigned && l.verdict.Declines {
		l.verdict.Trouble = max(l.verdict.Trouble, l.cause)
	}
	return l.verdict, l.Memory
}

// state is a state of a role or of a member. Each is one bit, so that a rule can name several.
type state uint16

// rule is one row of a table. text says in words when it applies.
type rule struct {
	from, to state
	text     string
	applies  func(*look, *member) bool
	then     func(*look, *member) // may be nil
}

type table []rule

// next follows the first rule that applies to m, and returns the state to which it leads.
func (t table) next(from state, l *look, m *member) state {
	for _, r := range t {
		if r.from&from != 0 && r.applies(l, m) {
			if r.then != nil {
				r.then(l, m)
			}
			return r.to
		}
	}
	return from
}

// look is one call of Judge.
type look struct {
	Signs
	Memory
	verdict Verdict
	least   int
	passed  time.Duration // since the last look

	self   *member
	others []*member
	all    []*member // self comes first
	heir   *member   // to whom this primary should give way now, or nil
}

// member is all that a look knows of one member.
type member struct {
	Member
	history
	host    cluster.HostInfo
	slow    bool            // its lag stands out at this look
	ailment cluster.Ailment // by its signs, whether or not the set can spare it
}

// tick notes the time. After a stop of this process, the answers of the others still wait to be
// read. So one look is left out, but never two in a row: in a starved process all come late.
func (l *look) tick() {
	if l.members != nil {
		l.passed = max(0, l.Clock-l.clock)
	}
	late := l.passed >= lateLook
	l.clock = l.Clock
	l.blind = late && !l.blind
	l.pauses = l.fade(l.pauses, recent)
	if late {
		l.pauses += min(l.passed-IdlePeriod, pauseLimit*3/4) // one pause proves nothing
	}
	l.passed = min(l.passed, lateLook)
}

// recall joins the signs of each member with its history.
func (l *look) recall() {
	primary := l.Group.Primary.Node
	for _, signs := range append([]Member{l.Self}, l.Others...) {
		m := &member{Member: signs, history: l.members[signs.MemberID]}
		m.host = l.View.Hosts[m.Node.Host()]
		l.all = append(l.all, m)
		if !l.isNewTerm() {
			continue
		}
		m.cost = 0
		m.run = 0
		m.kept = 0
		m.checked = l.View.Nodes[m.Node].Incarnation
		m.apart = time.Time{}
		m.behind = time.Time{}
		m.shutOut = time.Time{}
		m.missed = time.Time{}
		// A primary whose links flap may be back just in time to win each failover. Every such
		// failover counts as a break, or that primary would never see more than one.
		m.breaks, m.ends = m.breaks+time.Second, m.ends+time.Second
		if l.primary != primary || l.role&leading == 0 {
			m.breaks = 0
			m.ends = 0
			l.pauses = 0
		}
		if m.Node == l.primary && m.Node != primary && (m.Delay >= sched.CalmBelow ||
			m.host.Preferred && !l.View.Hosts[primary.Host()].Preferred) {
			l.moved = l.moved.Start(l.Now)
		}
	}
	l.self, l.others = l.all[0], l.all[1:]
}

func (l *look) isNewTerm() bool { return l.epoch != l.Group.Epoch }
func (l *look) leads() bool     { return l.Group.Primary == l.Self.MemberID }

// stays reports whether writers will go on waiting for a member.
func (l *look) stays(m *member) bool { return m == l.self || m.InSync && m.Out.IsZero() }

// hosts counts the hosts that have a member for which ok holds.
func (l *look) hosts(ok func(*member) bool) int {
	hosts := make([]string, 0, 8)
	for _, m := range l.all {
		if ok(m) && !slices.Contains(hosts, m.Node.Host()) {
			hosts = append(hosts, m.Node.Host())
		}
	}
	return len(hosts)
}

// without returns how long a write would take without m, if it waited for as few of the members
// that count as it may, and each took as long as the function says. It is 0 unless enough count.
func (l *look) without(
	m *member, counts func(*member) bool, takes func(*member) time.Duration,
) (write time.Duration, enough bool) {
	for _, limit := range l.all {
		within := func(o *member) bool { return o != m && counts(o) && takes(o) <= takes(limit) }
		if (!enough || takes(limit) < write) && l.hosts(within) >= l.least {
			write, enough = takes(limit), true
		}
	}
	return write, enough
}

// stretch lengthens a limit for a member by its distance, and by the delays of both processes.
func (l *look) stretch(limit time.Duration, m *member) time.Duration {
	return sched.Stretch(limit, max(l.self.Delay, m.Delay)) + 4*m.Link.Distance
}

// quick reports whether slow replicas are sidelined.
func (l *look) quick() bool { return l.Hosted && !l.Patient }
