//go:build heavy

package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/hessonite/kv/internal/survey"
)

// What a problem says before its cause is what a reader sees without opening a fold.
func TestFailureOfABackupThatHasWorked(t *testing.T) {
	const put = "put cuts/t/last.json: open /mnt/archive/.partial/X: "
	const lostAll = "the store had lost all earlier backups"
	for _, test := range []struct {
		age              time.Duration
		failure, trouble string
		kind, says       string
	}{
		{20 * time.Second, put + "read-only file system", "", "archive_failing", "read-only"},
		{20 * time.Second, put + "no space left on device", "", "archive_failing", "no space left"},
		{20 * time.Second, put + "Bucket quota exceeded", "", "archive_failing", "quota"},
		{20 * time.Second, put + "Access Denied.", "", "archive_failing", "Denied"},
		{20 * time.Second, put + "connection reset", "", "", ""},
		{2 * time.Minute, put + "connection reset", "", "archive_failing", "connection reset"},
		{2 * time.Minute, "", "", "", ""},
		{time.Hour, put + "input/output error", "", "archive_late", "input/output error"},
		{time.Second, lostAll + ": a file", lostAll + ": a file", "archive_trouble", lostAll},
	} {
		c := newClusterCase()
		c.a.Archive = &survey.Archive{Name: "main", LastCut: c.At.Add(-test.age), Age: test.age,
			WarnAfter: 10 * time.Minute, Failure: test.failure, Trouble: test.trouble}
		problems := c.report().Problems
		if test.kind == "" && len(problems) == 0 {
			continue
		}
		if len(problems) != 1 {
			t.Fatalf("%+v: got %+v", test, problems)
		}
		p := problems[0]
		seen, _, _ := strings.Cut(p.Text, " Cause: ")
		if p.Kind != test.kind || !strings.Contains(seen, test.says) ||
			!strings.Contains(p.Remedy, "All hosts need the same storage") {
			t.Errorf("%+v: got %+v", test, p)
		}
	}
}
