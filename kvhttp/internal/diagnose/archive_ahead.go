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
			"written since it started without them. To accept the loss, move %s out of the "+
			"archive's folder cuts. To list the timelines:", a.Ahead).
		run("moments ARCHIVE")
}
