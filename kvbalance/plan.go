package kvbalance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hessonite/kv/cluster"
)

// Plan returns the next steps. It is pure. Take any of them, and plan again on the view that
// results. The plan is empty when nothing is left to improve, or the view has no Placement. Steps
// of the kind Wait say what cannot be done, or not yet.
func Plan(v cluster.View, hosts Hosts, sizes Sizes) []Step {
	if v.Placement.Copies == 0 {
		return nil
	}
	p := newPlanner(v, hosts, &sizes)
	// The group with the fewest copies is repaired first.
	urgent := slices.Clone(p.groups)
	slices.SortStableFunc(urgent, func(a, b *group) int { return len(a.keep) - len(b.keep) })
	settled := true
	for _, g := range urgent {
		p.nowhere(g)
		settled = p.tend(g) && settled
	}
	starved := slices.ContainsFunc(p.hosts, func(h *host) bool { return h.Starved })
	if settled && !starved && v.Placement.Spread {
		p.balance()
	}
	if !v.Placement.Paused {
		for _, h := range p.hosts {
			p.emptyNodes(h)
			p.forget(h)
		}
	}
	return p.steps
}

// tend plans what one group needs for itself. It returns false while it is open where the group
// will be. Balancing waits for that, so that a restart moves nothing.
func (p *planner) tend(g *group) (settled bool) {
	switch {
	case !g.Primary.IsZero() && p.hostOf(g.Primary.Node) == nil:
		p.wait(g, g.Primary.Node, "its primary is on no host that takes part")
		return true
	case g.leader == nil:
		p.wait(g, "", "it waits for a primary")
	case g.Copies > p.copies:
		p.propose(g, "", cluster.SetCopies{On: g.On(), Copies: p.copies}, "fewer copies are wanted")
	case !g.Move.IsZero():
		p.advance(g)
		return true
	case !g.Splitting.IsZero():
		p.awaitSplit(g)
	case p.trim(g), p.repair(g), p.startOver(g), p.bringHome(g):
	default:
		i := slices.IndexFunc(g.keep, func(m cluster.Member) bool { return !p.sound(m) })
		if i >= 0 {
			p.wait(g, g.keep[i].Node, "this copy is away or not in sync")
		}
		return i < 0
	}
	return false
}

// awaitSplit leaves an operator's split alone, unless it keeps lost copies from being made anew.
func (p *planner) awaitSplit(g *group) {
	for _, m := range g.extra {
		if p.hostOf(m.Node).Gone && !p.view.Placement.Paused {
			p.propose(g, "", cluster.PlanSplit{On: g.On()}, "withdrawn: "+p.unwanted(m))
			return
		}
	}
	p.wait(g, "", "an operator splits it")
}

// trim plans the next step by which an extra member goes, and reports whether there is one.
func (p *planner) trim(g *group) bool {
	for _, m := range slices.Backward(g.extra) {
		why := cmp.Or(p.unwanted(m), "this copy is one too many")
		switch {
		case p.view.Placement.Paused && !isNew(m):
		case m.MemberID == g.Primary:
			if p.relieve(g, g.keep, why) {
				return true
			}
		case p.leave(g, m, why):
			return true
		}
	}
	return false
}

// relieve plans a hand-over to the sound heir that leads least, and reports whether there is one.
func (p *planner) relieve(g *group, heirs []cluster.Member, why string) bool {
	var to cluster.NodeID
	for _, m := range heirs {
		if p.sound(m) && (to == "" || p.hostOf(m.Node).leads < p.hostOf(to).leads) {
			to = m.Node
		}
	}
	if to != "" {
		p.atPrimary(HandOver, g, to, why)
	}
	return to != ""
}

// leave plans that a replica leaves, if the group can do without it, and reports whether it can.
// Copies are counted by hosts, which the view does not do. The command's version guards that.
func (p *planner) leave(g *group, m cluster.Member, why string) bool {
	stay := p.soundHosts(g.Group, m.Node)
	if len(stay) < p.copies && !isNew(m) && !slices.Contains(stay, p.hostOf(m.Node)) {
		return false
	}
	if p.apart(stay) < p.apart(p.soundHosts(g.Group)) {
		return false // it would cost a zone
	}
	leave := cluster.Leave{On: g.On(), Member: m.MemberID, Copies: min(len(stay), p.copies)}
	p.propose(g, m.Node, leave, why)
	return true
}

// bringHome gives a group back to the node that is to lead it, or makes the primary that node.
func (p *planner) bringHome(g *group) bool {
	i := slices.IndexFunc(g.keep, func(m cluster.Member) bool { return m.Node == g.Home })
	switch want := p.view.Placement; {
	case !want.Spread || want.Paused || g.Home == g.Primary.Node:
		return false
	case i < 0:
		m := cluster.Move{To: []cluster.NodeID{g.Primary.Node}, Lead: true,
			Reason: "it has no home yet"}
		p.propose(g, m.To[0], cluster.PlanMove{On: g.On(), View: p.view.Version, Move: m}, m.Reason)
		return true
	}
	if p.hostOf(g.Home).Starved {
		p.wait(g, g.Home, "its home is starved")
		return true
	}
	return !p.hostOf(g.Home).ailing() && p.relieve(g, g.keep[i:i+1], "that node is its home")
}

// emptyNodes plans what becomes of the data on nodes that are in no group.
func (p *planner) emptyNodes(h *host) {
	for _, id := range slices.Sorted(maps.Keys(h.Holds)) {
		s := Step{Host: h.ID, Group: h.Holds[id], Node: id}
		switch _, present := p.view.Groups[s.Group]; {
		case h.Away || p.member[id] || present && p.named[id] == s.Group:
			continue
		case p.surplus(s.Group):
			s.Kind, s.Reason = Empty, "the group has its copies elsewhere"
		case s.Group.IsZero():
			s.Reason = "its data may have writes that a recovery has lost, and is kept until a Reset"
		case present:
			s.Reason = "its data is kept until the group has its copies"
		default:
			s.Reason = "its data is of no group of the view, and is kept for an operator"
		}
		p.steps = append(p.steps, s)
	}
}

// forget removes a host that is gone from the view. Members stay until they are replaced.
func (p *planner) forget(h *host) {
	by := slices.IndexFunc(p.hosts, func(h *host) bool { return !h.Away })
	if !h.Gone || by < 0 {
		return
	}
	s := Step{Kind: Propose, Host: p.hosts[by].ID, Reason: fmt.Sprintf("host %q is gone", h.ID)}
	nodes := slices.DeleteFunc(p.view.NodeIDs(),
		func(id cluster.NodeID) bool { return id.Host() != h.ID })
	for _, id := range nodes {
		if !p.member[id] {
			s.Node, s.Command = id, cluster.Forget{Node: p.view.Nodes[id].MemberID()}
			p.steps = append(p.steps, s)
		}
	}
	if info, listed := p.view.Hosts[h.ID]; listed && len(nodes) == 0 {
		s.Command = cluster.SetHost{Old: info}
		p.steps = append(p.steps, s)
	}
}

func (p *planner) wait(g *group, node cluster.NodeID, why string) {
	p.steps = append(p.steps, Step{Host: node.Host(), Group: g.ID, Node: node, Reason: why})
}

// atPrimary gives a step to the host of the primary. That host reaches the coordinator, and hosts
// that see the others differently do not take turns at one group.
func (p *planner) atPrimary(k Kind, g *group, node cluster.NodeID, why string) {
	p.steps = append(p.steps, Step{Kind: k, Host: g.leader.ID, Group: g.ID, Node: node,
		Reason: why})
}

func (p *planner) propose(g *group, node cluster.NodeID, c cluster.Command, why string) {
	p.atPrimary(Propose, g, node, why)
	p.steps[len(p.steps)-1].Command = c
}

// clip makes a text fit into the view.
func clip(s string) string { return strings.ToValidUTF8(s[:min(len(s), cluster.MaxReason)], "") }
