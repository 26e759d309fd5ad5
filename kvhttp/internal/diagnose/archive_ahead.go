package diagnose

import "github.com/hessonite/kv/kvhttp/report"

// checkArchiveAhead reports writes that the archive has and the cluster lacks. It only warns,
// because an operator may accept the loss, and a restart does not make it worse.
func (c *reportBuilder) checkArchiveAhead() {
	a, by := c.archive()
	if a.Ahead == "" {
		return
	}
	c.problem(report.VerdictWatch, "archive_ahead", by).
		says("The archive %s has writes that this cluster lacks.", a.Name).because(a.Trouble).
		advises("To get them back, restore the cluster with `-timeline`; that loses what was "+
			"written since it started without them. To accept the loss, wait: this ends after "+
			"the time Keep. Moving %s out of the archive's folder `cuts` ends it at once, but "+
			"takes all restore points of that timeline away. To list the timelines:", a.Ahead).
		run("moments ARCHIVE")
}
