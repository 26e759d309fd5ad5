package node

import (
	"cmp"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/replica"
)

// reconcile compares the view with the state machine, and carries out the event that brings them
// closer. It returns false when they agree, or when there is nothing to do but wait. It depends
// only on these two. So a lost notification, a late answer or a restart cannot leave them apart.
func (d *driver) reconcile() bool {
	v := d.n.coord.View()
	me := d.n.state.Member()
	if d.term != nil {
		if g, ok := v.Groups[d.term.Group]; ok {
			d.term.Observe(g, d.n.now())
		}
	}
	d.publishView(v)
	if d.n.Operator.resetDecided(v) && d.m.State != replica.Opening &&
		d.m.Phase != replica.Installing {
		d.take(queued{ev: replica.Event{Kind: replica.Reset, View: v.Version}})
		return d.n.Operator.resetting.Load() == nil
	}
	if why := d.n.Operator.stray(v); why != nil {
		return d.standAside(v, why)
	}
	d.showPlan(v)
	if g, ok := d.inherits(v); ok {
		if !d.n.state.AnnouncedIn(v) { // the view may be older than the store
			d.n.proposals.update(v, d.m, d.term)
			return false
		}
		if err := d.takeName(g); err != nil {
			fault := replica.Event{Kind: replica.StorageFault}
			d.take(queued{ev: fault, cause: kverr.Both(kverr.ErrStorage, err)})
			return true
		}
	}
	ev, cause, ok := desired(d.m, v, me, d.n.hasBase)
	if !ok {
		d.sealIfAsked(v)
		d.n.proposals.update(v, d.m, d.term)
		return false
	}
	before := d.m
	d.take(queued{ev: ev, cause: cause, view: true})
	return d.m != before
}

// desired returns the event by which the machine follows the view, or false if none is needed.
func desired(
	m replica.Machine, v cluster.View, me cluster.MemberID, hasBase func(cluster.Group) bool,
) (replica.Event, error, bool) {
	switch m.State {
	case replica.Opening, replica.Failed, replica.Closed:
		return replica.Event{}, nil, false
	}
	g, member, listed := routing.Membership(v, me)
	if !listed {
		if m.State == replica.Unassigned {
			return replica.Event{}, nil, false
		}
		return replica.Event{Kind: replica.Unlisted, View: v.Version}, errUnlisted, true
	}
	ev := replica.Event{Group: g.ID, Epoch: g.Epoch, View: member.Since}
	same := m.Group == g.ID && m.State != replica.Unassigned
	leading := m.State == replica.Fenced || m.State == replica.Primary ||
		m.State == replica.Draining
	if m.State == replica.Unassigned && member.Since <= m.GaveUp {
		// The node has given up on this membership. proposals asks the coordinator to end it. If
		// that is refused because this may be the last copy, the node takes the membership up
		// again.
		_, err := v.Apply(cluster.Leave{On: g.On(), Member: me})
		if g.Primary == me || !errors.Is(err, cluster.ErrRefused) {
			return replica.Event{}, nil, false
		}
		ev.View = v.Version
	}
	// While a failover is open the node neither leads nor follows, and stays sealed. That holds for
	// the primary too, even if it never came to lead.
	if g.Transition.Kind == cluster.Failover && same {
		return replica.Event{
			Kind: replica.Sealed, Group: g.ID, Epoch: g.Epoch + 1, View: v.Version,
		}, cmp.Or(g.Dispute(), errSealed), m.Epoch <= g.Epoch
	}
	if g.Primary == me {
		switch {
		case !same || !leading || m.Epoch < g.Epoch:
			ev.Kind = replica.Lead
			return ev, nil, true
		case m.State == replica.Primary && g.Transition.Kind == cluster.HandOver &&
			m.Epoch == g.Epoch:
			ev.Kind, ev.View = replica.HandOverBegun, v.Version
			return ev, nil, true
		case m.State == replica.Draining && g.Transition.Kind == cluster.NoTransition &&
			m.Epoch == g.Epoch:
			ev.Kind, ev.View = replica.HandOverCancelled, v.Version
			return ev, nil, true
		}
		return replica.Event{}, nil, false
	}
	if !same || leading || m.Epoch < g.Epoch {
		ev.Kind, ev.HasBase = replica.Follow, hasBase(g)
		return ev, nil, true
	}
	return replica.Event{}, nil, false
}

// sealIfAsked answers an open failover with a seal, once the state machine has left the old epoch.
// The seal is the position at which the store ends. The store keeps that position until the
// failover has ended.
func (d *driver) sealIfAsked(v cluster.View) {
	g, _, listed := routing.Membership(v, d.n.state.Member())
	if !listed || g.Transition.Kind != cluster.Failover ||
		d.m.Group != g.ID || d.m.Epoch != g.Epoch+1 {
		if d.seal != (cluster.Seal{}) {
			d.seal = cluster.Seal{}
			d.publish(nil)
			// If this node was promoted, it may ask for the lease only from now on.
			d.n.lease.Kick()
		}
		return
	}
	// The store of a failed node is not what its log says, and may be reopened at any moment.
	if d.seal.Transition == g.Transition.ID || d.m.State == replica.Joining ||
		d.m.State == replica.Failed {
		return
	}
	// The coordinator would keep a seal for records that a reopened store lacks.
	if err := d.flushForSeal(); err != nil {
		d.n.fault(err)
		return
	}
	d.seal = d.n.sealAt(g.Transition.ID)
	d.publish(nil)
	d.n.lease.Kick()
}

// flushForSeal flushes the store. If the disk hangs, the failover ends without this node. So the
// driver goes on publishing views meanwhile, and requests find the new primary.
func (d *driver) flushForSeal() error {
	done := make(chan error, 1)
	go func() { done <- d.n.flush(d.n.tasks.Context()) }()
	for woken := false; ; woken = true {
		select {
		case err := <-done:
			if woken {
				d.kick() // the call was not only for the routes
			}
			return err
		case <-d.wake:
			d.publishView(d.n.coord.View())
		}
	}
}
