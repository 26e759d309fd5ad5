package diagnose

import (
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

func archiveReport(a survey.Archive) *report.ArchiveReport {
	if a.Name == "" {
		return nil
	}
	return &report.ArchiveReport{Name: a.Name, LastCut: known(a.LastCut),
		AgeSeconds: a.Age.Seconds(), WarnAfterSeconds: a.WarnAfter.Seconds(),
		Holder: a.Holder, Failure: a.Failure, Trouble: a.Trouble, Checked: known(a.Checked),
		Drilled: known(a.Drilled), Oldest: known(a.Oldest), Lost: a.Lost}
}

// archive returns the worst archive of the cluster, and a node that tells of it. For each archive,
// the latest news count: a node that is cut off has old ones.
func (c *reportBuilder) archive() (worst survey.Archive, by cluster.NodeID) {
	latest := map[string]cluster.NodeID{}
	for _, id := range c.ids {
		if a := c.Answers[id].Archive; a != nil {
			if other, ok := latest[a.Name]; !ok || isLater(*a, *c.Answers[other].Archive) {
				latest[a.Name] = id
			}
		}
	}
	for _, id := range c.ids {
		if a := c.Answers[id].Archive; a != nil && latest[a.Name] == id &&
			(by == "" || a.IsWorseThan(worst)) {
			worst, by = *a, id
		}
	}
	return worst, by
}

// isLater does not go by the smaller age. A node that has just started knows of no cut, and counts
// from its start. Of a cluster that has no room for the news, only the holder knows the failure.
func isLater(a, b survey.Archive) bool {
	if a.LastCut.Equal(b.LastCut) && !a.LastCut.IsZero() &&
		(a.Failure == a.Trouble) != (b.Failure == b.Trouble) {
		return a.Failure != a.Trouble
	}
	return a.LastCut.After(b.LastCut) || a.LastCut.Equal(b.LastCut) && a.Age > b.Age
}

// checkArchive only warns, so that a store that is away holds up no rolling restart.
func (c *reportBuilder) checkArchive() {
	a, by := c.archive()
	if a.Overdue() <= 0 && a.Trouble != "" && a.Ahead == "" { // archive_ahead shows all trouble
		c.problem(report.VerdictWatch, "archive_trouble", by).
			says("The archive %s cannot be relied on.", a.Name).because(a.Trouble).
			advises("Correct what the cause names. After damage, the archive saves anew what the " +
				"next cut needs. Lost moments show until their files are back, or they expire. " +
				"To check one:").
			run("verify -at TIME ARCHIVE")
	}
	if a.Overdue() <= 0 {
		return
	}
	text := "The last good cut of the archive %s is %s old."
	if a.LastCut.IsZero() {
		text = "The archive %s has made no cut in %s."
	}
	c.problem(report.VerdictWatch, "archive_late", by).
		says(text, a.Name, words.Duration(a.Age.Seconds())).because(a.Failure).
		advises("See that its store is there and has space, that all groups take writes, and " +
			"that a host calls kvarchive.Run. If it is no longer wanted, call kvarchive.Retire:").
		run("status -watch")
}
