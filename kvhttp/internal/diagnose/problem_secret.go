package diagnose

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/report"
)

// checkSecrets tells of hosts that accept a path or a placeholder as a secret. It only warns, because
// the remedy is rolling restarts, each of which waits for a healthy cluster.
func (c *reportBuilder) checkSecrets() {
	ids := c.nodes(func(id cluster.NodeID) bool { return c.Answers[id].Plan.GuessableSecret != "" })
	if len(ids) == 0 {
		return
	}
	c.problem(report.VerdictWatch, "guessable_secret", ids...).
		says("A secret of %s can be guessed, and whoever does can read and change all data.",
			c.list(hostsOf(ids))).
		because(c.Answers[ids[0]].Plan.GuessableSecret).
		advises(`Take it out of the list: see "Change the secret" in docs/tasks/deploy.md. ` +
			"After each restart:").
		run("status -wait healthy")
}
