package kvhost

import (
	"cmp"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kvbalance"
	"github.com/hessonite/kv/internal/survey"
)

// planSummary tells a survey what the planner and the parts have left to do, which the view does
// not show.
func (h *Host) planSummary() (p survey.Plan) {
	h.parts.describe(&p)
	p.GuessableSecret = h.cfg.secretList.Guessable
	last := kvbalance.LastRound(h)
	if last == nil { // the host is opening
		return p
	}
	if p.PartPending != "" {
		if err := h.unready(); err != nil { // no part can be prepared until that is over
			p.PartPending = "its parts wait for the store: " + survey.Text(err)
		}
	}
	for id := range h.coord.View().Hosts {
		if h.gone(id) {
			p.Gone = append(p.Gone, id)
		}
	}
	p.Err = survey.Text(last.Err)
	p.Next = h.openChange()
	p.Upgrade = h.upgradeState()
	for _, s := range last.Steps {
		if s.Stranded {
			p.Stranded = s.Reason
		} else if p.Next == "" {
			p.Next = describeStep(h.coord.View(), s)
		}
	}
	return p
}

// describeStep says what a step does and why. It names groups as the operator's report does.
func describeStep(v cluster.View, s kvbalance.Step) string {
	group := "group " + cmp.Or(v.Groups[s.Group].Name, fmt.Sprintf("%.8s", s.Group.String()))
	node := string(s.Node)
	what := group + " changes"
	switch move, moves := s.Command.(cluster.PlanMove); {
	case s.Group.IsZero():
		what = cmp.Or(node, "a host") + " is forgotten"
		if s.Kind == kvbalance.Wait {
			what = node + " waits"
		}
	case s.Kind == kvbalance.Wait && node != "":
		what = group + " waits, on " + node
	case s.Kind == kvbalance.Wait:
		what = group + " waits"
	case s.Kind == kvbalance.Follow:
		what = node + " copies " + group
	case s.Kind == kvbalance.HandOver:
		what = node + " takes over " + group
	case s.Kind == kvbalance.Split:
		what = group + " splits"
	case s.Kind == kvbalance.Empty:
		what = node + " drops its data of " + group
	case moves && move.Move.IsZero():
		what = "the move of " + group + " ends"
	case moves && !move.Move.Slots.IsEmpty():
		what = "a part of " + group + " moves to " + node
	case moves:
		what = group + " moves to " + node
	case node != "":
		what = node + " leaves " + group
	}
	return what + ": " + s.Reason
}
