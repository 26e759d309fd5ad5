package diagnose

import (
	"slices"
	"strings"
	"time"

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
	if a.LastCut.Equal(b.LastCut) && lastAttemptFailed(a) != lastAttemptFailed(b) {
		return lastAttemptFailed(a)
	}
	return a.LastCut.After(b.LastCut) || a.LastCut.Equal(b.LastCut) && a.Age > b.Age
}

// checkArchive only warns, so that a store that is away holds up no rolling restart. The pages fold
// a long cause away, so each text has its gist.
func (c *reportBuilder) checkArchive() {
	const advice = "See that the archive's storage is there, has space, and lets the hosts write."
	shared := ""
	if len(hostsOf(c.ids)) > 1 {
		shared = " All hosts need the same storage, such as a shared directory or a bucket."
	}
	a, by := c.archive()
	if a.Overdue() > 0 {
		text := "The last good backup in the archive %s is %s old.%s"
		if a.LastCut.IsZero() {
			text = "The archive %s has got no backup in %s.%s"
		}
		attempts := lastFailure(a) + c.fullBackupText(a.Name)
		c.problem(report.VerdictWatch, "archive_late", by).
			says(text, a.Name, words.Duration(a.Age.Seconds()), attempts).because(a.Failure).
			advises("%s%s The cluster must take writes, and a host must run the archive. If it is "+
				"no longer wanted, call kvarchive.Retire. To watch the next attempts:",
				advice, shared).
			run("status -watch")
		return
	}
	if failsForGood(a) {
		c.problem(report.VerdictWatch, "archive_failing", by).
			says("The backup to the archive %s fails: %s.", a.Name, words.RootCause(a.Failure)).
			because(a.Failure).
			advises("%s%s To watch the next attempts:", advice, shared).run("status -watch")
	}
	if a.Trouble != "" && a.Ahead == "" { // archive_ahead shows all trouble
		gist, _, _ := strings.Cut(a.Trouble, ": ")
		gist, _, _ = strings.Cut(gist, " (")
		c.problem(report.VerdictWatch, "archive_trouble", by).
			says("The backup in the archive %s cannot be relied on: %s.", a.Name, gist).
			because(a.Trouble).
			advises("Correct what the cause names.%s After damage, the archive saves anew what "+
				"the next backup needs. Lost restore points show until their files are back, or "+
				"they expire. To check one:", shared).
			run("verify -at TIME ARCHIVE")
	}
}

// lastFailure returns a sentence that follows another one, or "" if the last attempt has succeeded.
func lastFailure(a survey.Archive) string {
	if !lastAttemptFailed(a) {
		return ""
	}
	return " The last attempt has failed: " + words.RootCause(a.Failure) + "."
}

// lastAttemptFailed tells a failure from trouble, which Failure repeats if there is no failure.
func lastAttemptFailed(a survey.Archive) bool { return a.Failure != a.Trouble }

// passingFailure is for how long a failover or a hiccup of the storage may keep backups from
// working.
const passingFailure = time.Minute

// lastingCauses are in the errors of a storage that only an operator can mend. The failure may come
// from another host, so only its text is known.
var lastingCauses = []string{"denied", "not permitted", "read-only", "no space", "quota"}

// failsForGood reports whether it is pointless to wait for WarnAfter: the archive has never worked,
// has failed for a while, or fails for a cause that does not pass.
func failsForGood(a survey.Archive) bool {
	if !lastAttemptFailed(a) {
		return false
	}
	says := func(cause string) bool { return strings.Contains(strings.ToLower(a.Failure), cause) }
	return a.LastCut.IsZero() || a.Age > passingFailure || slices.ContainsFunc(lastingCauses, says)
}

// backupText says how old the last good backup is. A host learns of its archive only once its parts
// run, so until then the lack of one proves nothing.
func (c *reportBuilder) backupText() string {
	a, by := c.archive()
	var text string
	switch {
	case by == "" && c.out.Serving && c.someHostServes():
		return "none. No host keeps a continuous backup."
	case by == "":
		return "not known until the service is up."
	case a.LastCut.IsZero():
		text = "none yet."
	default:
		text = "the last good one is " + words.Duration(max(a.Age.Seconds(), 1)) + " old."
	}
	return text + lastFailure(a) + c.fullBackupText(a.Name)
}
