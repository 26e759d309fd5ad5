package node

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
)

// Stale reads are wanted most when the primary cannot be asked. So each member keeps the last
// moment at which its data was known to be current. A replica learns such moments from its probes,
// and a primary from its lease. The data only moves on from there, so the moment stays true when
// the link, the lease or the role is lost. It does not outlast the process, whose clock it is on.

// moment is a reading of both clocks, with what the node was then.
type moment struct {
	at     time.Duration // on the node's clock
	wall   int64         // Unix ms
	member cluster.MemberID
	term
	routes *routing.Routes
}

// term names a reign.
type term struct {
	group cluster.GroupID
	epoch cluster.Epoch
}

func newMoment(n *Node, in term, at time.Duration) *moment {
	return &moment{at: at, wall: n.cfg.Wall(), member: n.state.Member(), term: in, routes: n.state.Routes.Load()}
}

// dataAge tells how old a node's data is at most.
type dataAge struct {
	current atomic.Pointer[moment]
	trusted atomic.Pointer[term] // moments of earlier reigns of that group prove nothing
}

// observe looks at the node's group in a new view. A dispute shows that the primary lacked
// acknowledged writes. A forced failover may bring back a history that this node never had.
func (d *dataAge) observe(g cluster.Group) {
	switch {
	case g.Transition.Disputed():
		d.trusted.Store(&term{g.ID, g.Epoch + 1})
	case g.Epoch > 0 && !g.Reign.Unforced():
		d.trusted.Store(&term{g.ID, g.Epoch})
	}
}

// noteLease notes that a primary's data is current. The conditions are those of answering a probe.
func (d *dataAge) noteLease(n *Node) {
	s := n.state.Serving.Load()
	if s == nil {
		return
	}
	m := newMoment(n, term{s.Term.Group, s.Term.Epoch}, n.cfg.Clock.Now())
	if !n.state.Held.Any() && n.state.Held.SettledBy() <= m.routes.Version && n.lease.HeldBy(s.Term) {
		d.current.Store(m)
	}
}

// wallRounding is more than two readings of the wall clock in ms can be off together.
const wallRounding = 2 * time.Millisecond

// get returns the age of the data, or false if it is not known. On some systems the node's clock
// stops in a suspend, so the wall clock counts if it has run further. unseen is by how much.
func (d *dataAge) get(n *Node) (age, unseen time.Duration, known bool) {
	m, r := d.current.Load(), n.state.Routes.Load()
	if m == nil || m.member != n.state.Member() || m.group != n.state.Load().Machine.Group {
		return 0, 0, false
	}
	if t := d.trusted.Load(); t != nil && t.group == m.group && m.epoch < t.epoch {
		return 0, 0, false
	}
	if m.routes != r {
		if r.AddsSlots(m.routes, m.group) {
			return 0, 0, false
		}
		checked := *m
		checked.routes = r
		d.current.CompareAndSwap(m, &checked) // so that the next read need not compare them
	}
	age = n.cfg.Clock.Now() - m.at
	unseen = max(0, time.Duration(n.cfg.Wall()-m.wall)*time.Millisecond-wallRounding-age)
	return age + unseen, unseen, true
}

// allows reports whether the data is known to be young enough for a Stale read.
func (d *dataAge) allows(n *Node, o ReadOptions) bool {
	if o.Stale <= 0 {
		return false
	}
	age, _, known := d.get(n)
	return known && age <= o.Stale
}

// errNoLink returns the error of a replica that would have to ask its primary, and cannot.
func (d *dataAge) errNoLink(n *Node) error {
	if age, _, known := d.get(n); known {
		return fmt.Errorf("%w: no link to the primary, and the data may be %v old; "+
			"allow a greater age, or read from the primary",
			kverr.ErrRecovering, age.Round(time.Millisecond))
	}
	return fmt.Errorf("%w: no link to the primary, and the age of the data is not known; "+
		"retry, or read from the primary", kverr.ErrRecovering)
}

// waitYoung waits until a replica's data is young enough for a Stale read. It returns false and no
// error if the node may not answer the read any more.
//
// A link that was just lost is often back soon, as on a busy host or after a failover. So a read
// waits for it, until the data is too old by more than the time that requests wait for a primary.
func waitYoung(ctx context.Context, n *Node, slot cluster.Slot, o ReadOptions) (bool, error) {
	for group := n.state.Load().Machine.Group; ; {
		age, unseen, known := n.age.get(n)
		if known && age <= o.Stale {
			return true, nil
		}
		moved, applied := n.state.Moved.Wait(), n.applied.Wait()
		err := n.waitFresh(ctx, max(0, o.Stale-unseen))
		if err == nil {
			return true, nil
		}
		if !n.replicates(slot, o) || n.link.parted.Load() != nil ||
			n.state.Load().Machine.Group != group {
			return false, nil // a split or a promotion has ended the link
		}
		age, _, known = n.age.get(n)
		left := n.state.RequestTimeout(o.hops > 0) - max(0, age-o.Stale)
		if !errors.Is(err, kverr.ErrRecovering) || !known || left <= 0 {
			return false, err
		}
		select {
		case <-moved:
		case <-applied:
		case <-time.After(left):
			return false, n.age.errNoLink(n)
		case <-ctx.Done():
			return false, kverr.Both(err, ctx.Err())
		}
	}
}

// ageProbeEvery is the least time between two probes that no reader has asked for. On an idle link
// each heartbeat of the primary causes one.
const ageProbeEvery = 250 * time.Millisecond

// ageProbes keeps the age of a replica's data known while nobody reads. Only the goroutine that
// sends an attempt's acknowledgements uses it.
type ageProbes struct {
	asked *moment // of the oldest such probe that has not been answered and applied, or nil
	next  time.Duration
}

// step notes what the probes have shown, and asks for another one if that is due.
func (p *ageProbes) step(a *attempt, now time.Duration) {
	n := a.n
	if !a.inStep.Load() {
		return
	}
	if p.asked != nil {
		if at, ok := a.probes.fresh(n.engine.Base().LSN); ok && at >= p.asked.at {
			n.age.current.Store(p.asked)
			p.asked = nil
		}
	}
	if now < p.next {
		return
	}
	p.next = now + min(ageProbeEvery, n.cfg.LinkTimeout/8)
	if a.probes.want(); p.asked == nil {
		p.asked = newMoment(n, term{a.group, a.epoch}, now)
	}
}
