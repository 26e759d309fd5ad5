package kvbalance

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// begin plans that a move is put into the view, if it is its turn.
func (p *planner) begin(g *group, m cluster.Move) {
	busy := slices.ContainsFunc(m.To, func(id cluster.NodeID) bool { return p.hostOf(id).in })
	switch {
	case p.view.Placement.Paused:
		p.wait(g, m.From, m.Reason+"; moves are paused")
	case busy || g.leader.out || p.begun:
		p.wait(g, m.From, m.Reason+"; another move comes first")
	default:
		p.begun, m.Reason = true, clip(m.Reason)
		p.propose(g, m.To[0], cluster.PlanMove{On: g.On(), View: p.view.Version, Move: m}, m.Reason)
	}
}

// end takes the move out of the view. What it leaves behind is trimmed like any extra member.
func (p *planner) end(g *group, why string) { p.propose(g, "", cluster.PlanMove{On: g.On()}, why) }

// advance plans the next step of the move that is under way.
func (p *planner) advance(g *group) {
	m := g.Move
	if !m.Slots.Minus(g.Slots).IsEmpty() {
		p.end(g, "the slots have left")
		return
	}
	if why := p.stuck(g); why != "" {
		p.end(g, "withdrawn: "+why)
		return
	}
	if why := p.sickens(g); why != "" {
		if m.Slots.IsEmpty() && m.From == "" { // no copy is lost
			p.end(g, "withdrawn: "+why)
			return
		}
		p.end(g, "withdrawn if this lasts: "+why)
		p.steps[len(p.steps)-1].mayPass = true
		return
	}
	if p.copyNext(g) {
		return
	}
	primary := g.Primary.Node
	from, leaves := g.Member(m.From)
	switch {
	case !m.Slots.IsEmpty() && slices.Contains(m.To, primary):
		stay := slices.DeleteFunc(slices.Clone(g.Members),
			func(o cluster.Member) bool { return slices.Contains(m.To, o.Node) })
		if !p.relieve(g, stay, false, "the primary must stay in a split") {
			p.end(g, "withdrawn: no healthy member could lead the part that stays")
		}
	case !m.Slots.IsEmpty():
		p.atPrimary(Split, g, m.To[0], m.Reason)
	case m.Lead && primary != m.To[0]:
		p.atPrimary(HandOver, g, m.To[0], m.Reason)
	case primary == m.From && p.relieve(g, p.heirs(g), false, m.Reason):
	case primary != m.From && leaves && p.leave(g, from, m.Reason):
	default:
		p.end(g, "the move is done")
	}
}

// heirs returns the members that stay after a move which takes the primary away.
func (p *planner) heirs(g *group) []cluster.Member {
	return slices.DeleteFunc(slices.Clone(g.Members), func(m cluster.Member) bool {
		return m.MemberID == g.Primary ||
			!slices.Contains(g.keep, m) && !slices.Contains(g.Move.To, m.Node)
	})
}

// copyNext plans the first copy that the move lacks, and reports whether there is one. They are
// made one by one, because all come from the primary.
func (p *planner) copyNext(g *group) bool {
	for _, id := range g.Move.To {
		m, member := g.Member(id)
		data, holds := p.hostOf(id).Holds[id]
		switch {
		case m.InSync:
			continue
		case member:
			p.wait(g, id, g.Move.Reason+"; the copy is being made")
		case holds && data != g.ID:
			p.wait(g, id, g.Move.Reason+"; the node is emptied first")
		default:
			p.steps = append(p.steps,
				Step{Kind: Follow, Host: id.Host(), Group: g.ID, Node: id, Reason: g.Move.Reason})
		}
		return true
	}
	return false
}

// stuck returns why a move cannot go on, or "".
func (p *planner) stuck(g *group) string {
	for _, id := range g.Move.To {
		m, member := g.Member(id)
		m.Node = id
		m.Joining = true
		m.Restarted = false // nobody waits for a target to come back
		if why := p.unwanted(m); why != "" {
			return why
		}
		data, holds := p.hostOf(id).Holds[id]
		switch {
		case !m.InSync && p.view.Placement.Paused:
			return "moves are paused"
		case !member && (p.member[id] || holds && data != g.ID && !p.surplus(data)):
			return fmt.Sprintf("node %q has other data", id)
		}
	}
	switch to, first := g.Move.To, p.hostOf(g.Move.To[0]); {
	case g.Move.Lead && to[0] != g.Primary.Node && (first.Unsteady || first.sick == declined):
		return fmt.Sprintf("host %q %s", first.ID, first.sick) // that may last for an hour
	case g.Move.Lead && to[0] != g.Primary.Node && p.leavesZone(g, first):
		return fmt.Sprintf("host %q is outside the preferred zone", first.ID)
	case g.Move.Slots.IsEmpty():
	case p.view.Placement.Paused:
		return "moves are paused"
	case !p.view.Placement.Spread || len(to) != p.copies || g.Move.Slots.Equal(g.Slots):
		return "the split is no longer wanted"
	case len(p.hostsWith(g.Group, p.hopeful, to)) < p.copies:
		return lacksCopy
	case p.overshoots(g):
		return "the sizes have changed, and the split would not help"
	}
	return ""
}

const lacksCopy = "the part that stays would lack a copy"

// hopeful reports whether the member is a copy, or can become one again without a repair.
func (p *planner) hopeful(m cluster.Member) bool {
	h := p.hostOf(m.Node)
	return p.healthy(m) || h != nil && h.active() && !h.ailing() && !m.Joining
}

// sickens returns which sickness keeps a move from going on, or "".
func (p *planner) sickens(g *group) string {
	to := g.Move.To
	for _, id := range to {
		if m, _ := g.Member(id); m.Health.Sidelined > cluster.Far && !isNew(m) {
			return fmt.Sprintf("node %q %s", id, sickness(m))
		}
	}
	switch first := p.hostOf(to[0]); {
	case g.Move.Lead && to[0] != g.Primary.Node && first.sick != "":
		return fmt.Sprintf("host %q %s", first.ID, first.sick)
	case !g.Move.Slots.IsEmpty() && len(p.healthyHosts(g.Group, to...)) < p.copies:
		return lacksCopy
	}
	return ""
}

// overshoots reports whether a split would clearly leave its two hosts less even than they are.
// That happens during a bulk load, and groups do not merge again.
func (p *planner) overshoots(g *group) bool {
	_, part := p.measure(g.Move.Slots)
	return p.hostOf(g.Move.To[0]).leads-g.leader.leads > part+part/2
}
