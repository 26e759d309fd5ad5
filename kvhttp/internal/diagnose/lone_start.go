package diagnose

import (
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/report"
)

// problemsOfAStart are what a sound host goes through before it serves: it elects itself, admits
// its node, and gets a lease.
var problemsOfAStart = []string{"no_quorum", "no_leader", "voter_short", "unknown_node",
	"unowned_slots", "dead_slots", "writes_held"}

// excuseLoneStart replaces these problems by work, in the first seconds of a host that runs alone.
// It has nobody to wait for, so they need no operator unless they last.
func (c *reportBuilder) excuseLoneStart() {
	isAlone := c.Quorum != nil && len(c.Quorum.Voters) == 1 &&
		c.Quorum.Voters[0].Addr == survey.LoneAddr
	isOfAStart := func(p report.Problem) bool { return slices.Contains(problemsOfAStart, p.Kind) }
	isGrave := func(p report.Problem) bool { return !isOfAStart(p) && p.Verdict == report.VerdictAct }
	if !isAlone || !c.Answers[c.By].JustOpened || !slices.ContainsFunc(c.out.Problems, isOfAStart) ||
		slices.ContainsFunc(c.out.Problems, isGrave) {
		return
	}
	c.out.Problems = slices.DeleteFunc(c.out.Problems, isOfAStart)
	c.isStarting = true
	if !c.partsAreDown(c.By) { // otherwise listParts has told of it
		c.work("parts", cluster.Group{}, c.By, -1, "%s is starting", c.By)
	}
}
