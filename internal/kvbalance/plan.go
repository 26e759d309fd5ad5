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
	// A sick host leads less than its share. That passes, and a split for it could not be undone.
	sick := slices.ContainsFunc(p.hosts, func(h *host) bool { return h.sick != "" })
	if settled && !sick && v.Placement.Spread {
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
	case p.trim(g), p.repair(g), p.startOver(g), p.callIn(g), p.bringHome(g):
	default:
		i := slices.IndexFunc(g.keep, func(m cluster.Member) bool { return !p.healthy(m) })
		if i >= 0 {
			p.wait(g, g.keep[i].Node, absence(g.keep[i]))
		}
		return i < 0
	}
	return false
}

// absence says why a member does not count as a copy.
func absence(m cluster.Member) string {
	if why := m.Health.Sidelined; why > cluster.Far {
		return fmt.Sprintf("this copy is sidelined (%v)", why)
	}
	return "this copy is away or not in sync"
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
			// While a copy is lacking, the primary could not leave, and the new one may be fit.
			whole := len(g.keep) == p.copies
			if p.relieve(g, g.keep, whole && p.unwanted(m) != "", why) {
				return true
			}
			if whole && !slices.ContainsFunc(g.keep, p.far) {
				p.wait(g, m.Node, why+"; no healthy member can take over")
			}
		case p.leave(g, m, why):
			return true
		}
	}
	return false
}

// leave plans that a replica leaves, if the group can do without it, and reports whether it can.
// Copies are counted by hosts, which the view does not do. The command's version guards that.
func (p *planner) leave(g *group, m cluster.Member, why string) bool {
	stay, inSync := p.healthyHosts(g.Group, m.Node), p.soundHosts(g.Group, m.Node)
	if len(stay) < p.copies && !isNew(m) && !slices.Contains(stay, p.hostOf(m.Node)) {
		return false
	}
	if p.apart(stay) < p.apart(p.healthyHosts(g.Group)) {
		return false // it would cost a zone
	}
	if len(inSync) < min(len(p.soundHosts(g.Group)), p.copies, 2) {
		return false // a far copy could not take over; see callIn
	}
	leave := cluster.Leave{On: g.On(), Member: m.MemberID, Copies: min(len(inSync), p.copies)}
	p.propose(g, m.Node, leave, why)
	return true
}

// callIn plans a move to a far copy that must be in sync before an extra member can go, and reports
// whether there is one. A primary does not keep the target of a move out for its distance.
func (p *planner) callIn(g *group) bool {
	far, from := slices.IndexFunc(g.keep, p.far), slices.IndexFunc(g.extra, p.sound)
	if far < 0 || from < 0 || p.view.Placement.Paused {
		return false
	}
	m, kept := g.extra[from], cluster.Group{Members: g.keep}
	if len(p.healthyHosts(kept)) < p.copies || len(p.soundHosts(kept)) >= min(p.copies, 2) ||
		!p.hostOf(g.keep[far].Node).fit() {
		return false
	}
	p.begin(g, cluster.Move{From: m.Node, To: []cluster.NodeID{g.keep[far].Node},
		Reason: cmp.Or(p.unwanted(m), "this copy is one too many")})
	return true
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
