package kvbalance

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// gap is a copy that a group lacks.
type gap struct {
	from cluster.NodeID // the member that it replaces, if any
	to   *host          // nil if it has no place
	why  string
}

// gaps returns the copies that a group lacks. Those that have a place come first.
func (p *planner) gaps(g *group) (out []gap) {
	places, extra := p.places(g.keep), slices.Clone(g.extra)
	slices.Reverse(extra) // the worst is replaced first
	for n := len(g.keep); n < p.copies; n++ {
		next := gap{why: fmt.Sprintf("it has %d of %d copies", len(g.keep), p.copies)}
		i := 0
		if next.to = p.emptiest(g, p.vacant(g, places)); next.to != nil {
			places = append(places, next.to)
			i = max(0, slices.IndexFunc(p.places(extra), func(h *host) bool {
				return !p.fits(h, places)
			}))
		}
		if len(extra) > 0 {
			next.from = extra[i].Node
			next.why = cmp.Or(p.unwanted(extra[i]), "two copies are on one host or in one zone")
			extra = slices.Delete(extra, i, i+1)
		}
		out = append(out, next)
	}
	return slices.Compact(out)
}

// vacant returns a test for hosts where a new copy may stand beside others.
func (p *planner) vacant(g *group, others []*host) func(*host) bool {
	return func(h *host) bool { return memberOn(g.Group, h.ID) == "" && p.fits(h, others) }
}

// repair plans a copy that the group lacks. It returns false if it lacks none, or can get none.
func (p *planner) repair(g *group) bool {
	gaps := p.gaps(g)
	if len(gaps) == 0 || gaps[0].to == nil {
		return false
	}
	next, vacant := gaps[0], p.vacant(g, p.places(g.keep))
	for _, h := range p.hosts {
		if p.peersFirst(h, next.to) < 0 && h.Away && !h.Gone && !h.Draining && vacant(h) {
			p.wait(g, next.from, fmt.Sprintf("%s, and peer %q may yet come", next.why, h.ID))
			return true
		}
	}
	to := []cluster.NodeID{p.nodeFor(next.to, g)}
	p.begin(g, cluster.Move{From: next.from, To: to, Reason: next.why})
	return true
}

// startOver plans that a member leaves whose sync does not fit beside its old data, and reports
// whether there is one. It would try for ever. repair then makes the copy on an empty node, and the
// old data stays until that is done.
func (p *planner) startOver(g *group) bool {
	if p.view.Placement.Paused {
		return false
	}
	for _, m := range g.keep {
		if h := p.hostOf(m.Node); !m.InSync && slices.Contains(h.Cramped, m.Node) && h.takes(g) {
			stay := min(len(p.soundHosts(g.Group)), p.copies)
			p.propose(g, m.Node, cluster.Leave{On: g.On(), Member: m.MemberID, Copies: stay},
				"its sync does not fit beside its old data")
			return true
		}
	}
	return false
}

// nowhere says which copies of a group have no place, whatever else is under way.
func (p *planner) nowhere(g *group) {
	for _, gap := range p.gaps(g) {
		if gap.to != nil {
			continue
		}
		why, vacant := "every host or zone that is left has a copy", p.vacant(g, p.places(g.keep))
		for _, h := range p.hosts {
			if h.active() && vacant(h) && !h.takes(g) {
				why = fmt.Sprintf("no host can take %d bytes now", g.bytes)
			}
		}
		p.steps = append(p.steps, Step{Host: gap.from.Host(), Group: g.ID, Node: gap.from,
			Reason: gap.why + "; nowhere to go: " + why, Stranded: true})
	}
}

// emptiest returns the best host for a new copy among those that are ok, or nil.
func (p *planner) emptiest(g *group, ok func(*host) bool) (best *host) {
	lacksZone := !slices.ContainsFunc(p.places(g.keep), func(h *host) bool { return h.Preferred })
	compare := func(a, b *host) int {
		return cmp.Or(p.peersFirst(a, b), prefer(a.sick == "", b.sick == ""),
			prefer(lacksZone && a.Preferred, lacksZone && b.Preferred),
			cmp.Compare(a.holds, b.holds))
	}
	for _, h := range p.hosts {
		if h.takes(g) && ok(h) && (best == nil || compare(h, best) < 0) {
			best = h
		}
	}
	return best
}
