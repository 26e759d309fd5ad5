package diagnose

import (
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/report"
)

// A host whose parts do not run serves no client, however well its store is. So the cluster is not
// healthy meanwhile, and a rolling restart waits.

// partsAreDown reports whether a node has said that the parts of its host do not serve.
func (c *reportBuilder) partsAreDown(id cluster.NodeID) bool {
	plan := c.Answers[id].Plan
	return plan.PartFailed != "" || plan.PartPending != "" || plan.Stopping
}

// someHostServes reports whether a host answers, and its parts run.
func (c *reportBuilder) someHostServes() bool {
	return slices.ContainsFunc(hostsOf(c.ids), func(host cluster.NodeID) bool {
		a, asked := c.Answers[host]
		return asked && a.Err == nil && !c.partsAreDown(host)
	})
}

// listParts lists the hosts that start or stop. That is part of each deployment, and no problem.
func (c *reportBuilder) listParts() {
	for _, id := range c.ids {
		switch plan := c.Answers[id].Plan; {
		case plan.Stopping:
			c.work("parts", cluster.Group{}, id, -1, "%s is stopping", id)
		case plan.PartPending != "":
			c.work("parts", cluster.Group{}, id, -1, "%s is not ready: %s", id, plan.PartPending)
		}
	}
}

// checkParts rates a failed part as it would a host that is down: the others carry the load, if
// there are any.
func (c *reportBuilder) checkParts() {
	for _, id := range c.ids {
		why := c.Answers[id].Plan.PartFailed
		if why == "" {
			continue
		}
		p := c.problem(report.VerdictWatch, "part_failed", id).
			says("A part of the service has failed on host %s.", id).because(why).
			advises("Its log has the error. Remove the cause, and restart that host. Then:")
		p.run("status -wait healthy")
		if !c.someHostServes() {
			p.Verdict = report.VerdictAct
			p.Text += " No other host is ready."
		}
	}
}
