package uplink

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/routing"
)

// Stale reads are wanted most when the primary cannot be asked. So each member keeps the last
// moment at which its data was known to be current. A replica learns such moments from its probes,
// and a primary from its lease. The data only moves on from there, so the moment stays true when
// the link, the lease or the role is lost. It does not outlast the process, whose clock it is on.

// moment is a reading of both clocks, with the node's identity, term and routes at that time.
type moment struct {
	at     time.Duration // on the node's clock
	wall   int64         // Unix ms
	member cluster.MemberID
	term
	routes *routing.Routes
}

// term identifies the term of one primary.
type term struct {
	group cluster.GroupID
	epoch cluster.Epoch
}

func (l *Tracker) newMoment(in term, at time.Duration) *moment {
	return &moment{at: at, wall: l.cfg.Time.Wall().UnixMilli(), member: l.state.Member(), term: in,
		routes: l.state.Routes.Load()}
}

// dataAge tells how old a node's data is at most.
type dataAge struct {
	current atomic.Pointer[moment]
	trusted atomic.Pointer[term] // moments of earlier terms of that group prove nothing
}

// Observe looks at the node's group in a new view. A dispute shows that the primary lacked
// acknowledged writes. A forced failover may bring back a history that this node never had.
func (l *Tracker) Observe(g cluster.Group) {
	switch {
	case g.Transition.Disputed():
		l.age.trusted.Store(&term{g.ID, g.Epoch + 1})
	case g.Epoch > 0 && !g.Reign.Unforced():
		l.age.trusted.Store(&term{g.ID, g.Epoch})
	}
}

// NoteLease notes that a primary's data is current. The conditions are those of answering a probe.
func (l *Tracker) NoteLease(k *lease.Holder) {
	s := l.state.Serving.Load()
	if s == nil {
		return
	}
	m := l.newMoment(term{s.Term.Group, s.Term.Epoch}, l.cfg.Clock.Now())
	if !l.state.Held.Any() && l.state.Held.SettledBy() <= m.routes.Version && k.HeldBy(s.Term) {
		l.age.current.Store(m)
	}
}

// wallRounding is more than two readings of the wall clock in ms can be off together.
const wallRounding = 2 * time.Millisecond

// Age returns the age of the data, or false if it is not known. On some systems the node's clock
// stops in a suspend, so the wall clock counts if it has run further. unseen is by how much.
func (l *Tracker) Age() (age, unseen time.Duration, known bool) {
	m, r := l.age.current.Load(), l.state.Routes.Load()
	if m == nil || m.member != l.state.Member() || m.group != l.state.Load().Machine.Group {
		return 0, 0, false
	}
	if t := l.age.trusted.Load(); t != nil && t.group == m.group && m.epoch < t.epoch {
		return 0, 0, false
	}
	if m.routes != r {
		if r.AddsSlots(m.routes, m.group) {
			return 0, 0, false
		}
		checked := *m
		checked.routes = r
		l.age.current.CompareAndSwap(m, &checked) // so that the next read need not compare them
	}
	age = l.cfg.Clock.Now() - m.at
	unseen = max(0, time.Duration(l.cfg.Time.Wall().UnixMilli()-m.wall)*time.Millisecond-wallRounding-age)
	return age + unseen, unseen, true
}

// Allows reports whether the data is known to be young enough for a Stale read.
func (l *Tracker) Allows(stale time.Duration) bool {
	if stale <= 0 {
		return false
	}
	age, _, known := l.Age()
	return known && age <= stale
}

// ErrNoLink returns the error of a replica that would have to ask its primary, and cannot.
func (l *Tracker) ErrNoLink() error {
	if age, _, known := l.Age(); known {
		return fmt.Errorf("%w: no link to the primary, and the data may be %v old; "+
			"allow a greater age, or read from the primary",
			kverr.ErrRecovering, age.Round(time.Millisecond))
	}
	return fmt.Errorf("%w: no link to the primary, and the age of the data is not known; "+
		"retry, or read from the primary", kverr.ErrRecovering)
}

// ageProbeEvery is the least time between two probes that no reader has asked for. On an idle link
// each heartbeat of the primary causes one.
const ageProbeEvery = 250 * time.Millisecond

// AgeProbes keeps the age of a replica's data known while nobody reads. Only the goroutine that
// sends an attempt's acknowledgements uses it.
type AgeProbes struct {
	asked *moment // of the oldest such probe that has not been answered and applied, or nil
	next  time.Duration
}

// Step notes what the probes have shown, and asks for another one if that is due.
func (p *AgeProbes) Step(l *Tracker, a *Link, now time.Duration) {
	if !a.CaughtUp.Load() {
		return
	}
	if p.asked != nil {
		if at, ok := a.Probes.fresh(l.cfg.Engine.Base().LSN); ok && at >= p.asked.at {
			l.age.current.Store(p.asked)
			p.asked = nil
		}
	}
	if now < p.next {
		return
	}
	p.next = now + min(ageProbeEvery, l.cfg.LinkTimeout/8)
	a.Probes.want()
	if p.asked == nil {
		p.asked = l.newMoment(term{a.Group, a.Epoch}, now)
	}
}
