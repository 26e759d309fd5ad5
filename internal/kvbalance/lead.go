package kvbalance

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// This file decides who may be given a group to lead. Health comes first, then the preferred zone,
// and then a group's home. A primary goes by the first two itself, and would undo a step that
// ignores them.

const declined = "has lately declined to lead"

// sickness returns what the view records against a member, or "". Distance is no sickness.
func sickness(m cluster.Member) string {
	switch h := m.Health; {
	case h.Ailment() > cluster.Far:
		return fmt.Sprintf("is sick (%v)", h.Ailment())
	case h.Declines:
		return declined
	}
	return ""
}

// fit reports whether a host may be given a group.
func (h *host) fit() bool { return h.sick == "" && !h.ailing() }

// leavesZone reports whether a group would be led outside the preferred zone on h, although that
// zone has a copy.
func (p *planner) leavesZone(g *group, h *host) bool {
	return !h.Preferred && slices.ContainsFunc(p.healthyHosts(g.Group),
		func(o *host) bool { return o.Preferred && !o.Draining })
}

// relieve plans a hand-over to the best of the sound heirs, and reports whether there is one. It
// takes one that is not fit only if the primary must go, and never one that could not take writes.
func (p *planner) relieve(g *group, heirs []cluster.Member, must bool, why string) bool {
	heirs = slices.DeleteFunc(slices.Clone(heirs), func(m cluster.Member) bool {
		return !p.sound(m) || !must && !p.hostOf(m.Node).fit() ||
			m.Health.Trouble >= cluster.FullDisk
	})
	if len(heirs) == 0 {
		return false
	}
	to := slices.MinFunc(heirs, func(a, b cluster.Member) int {
		x, y := p.hostOf(a.Node), p.hostOf(b.Node)
		return cmp.Or(prefer(x.fit(), y.fit()), cmp.Compare(a.Health.Trouble, b.Health.Trouble),
			prefer(x.Preferred, y.Preferred), cmp.Compare(x.leads, y.leads))
	})
	p.atPrimary(HandOver, g, to.Node, why)
	return true
}

// bringHome gives a group back to the node that is to lead it, or makes the primary that node.
func (p *planner) bringHome(g *group) bool {
	const why = "that node is its home"
	i := slices.IndexFunc(g.keep, func(m cluster.Member) bool { return m.Node == g.Home })
	switch want, home := p.view.Placement, p.hostOf(g.Home); {
	case !want.Spread || want.Paused || g.Home == g.Primary.Node:
		return false
	case i < 0:
		m := cluster.Move{To: []cluster.NodeID{g.Primary.Node}, Lead: true,
			Reason: "it has no home yet"}
		p.propose(g, m.To[0], cluster.PlanMove{On: g.On(), View: p.view.Version, Move: m}, m.Reason)
		return true
	case p.leavesZone(g, home):
		return false
	case home.Starved:
		p.wait(g, g.Home, "its home is starved")
		return true
	case home.fit() && p.far(g.keep[i]): // the target of a move is taken into the in-sync set
		p.begin(g, cluster.Move{To: []cluster.NodeID{g.Home}, Lead: true, Reason: why})
		return true
	}
	return p.relieve(g, g.keep[i:i+1], false, why)
}

// intoZone gives a group that is led elsewhere to the preferred host that leads least, and reports
// whether it can. It copies the group only if no such host has it.
func (b *balancer) intoZone() bool {
	for _, g := range b.free {
		if slices.Contains(b.leaders, g.leader) {
			continue
		}
		m := cluster.Move{Lead: true, Reason: "its primary is outside the preferred zone"}
		for _, h := range b.leaders {
			if h.fit() && slices.Contains(b.places(g.keep), h) {
				m.To = []cluster.NodeID{memberOn(g.Group, h.ID)}
				b.begin(g, m)
				return true
			}
		}
		for _, h := range b.leaders {
			for i, old := range slices.Backward(g.keep) {
				m.From = old.Node
				if b.replaces(g, i, h) {
					b.copyTo(g, m, h)
					return true
				}
			}
		}
	}
	return false
}

// leadersOf returns those of the hosts that are to share the leading: the preferred ones, if any.
func leadersOf(hosts []*host) []*host {
	in := slices.DeleteFunc(slices.Clone(hosts), func(h *host) bool { return !h.Preferred })
	if len(in) == 0 {
		return hosts
	}
	return in
}
