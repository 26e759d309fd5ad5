//go:build heavy

package kvhttp

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// pageWords returns the text of a page, with single spaces.
func pageWords(t *testing.T, n *fake, url string) string {
	t.Helper()
	html := get(t, newStatus(n), url, 200).Body.String()
	return strings.Join(strings.Fields(wellFormed(t, html)), " ")
}

func adviceVoters(leader string, voting int, lost error) func(*fake) {
	return func(n *fake) {
		n.quorum = &cluster.Quorum{Leader: leader, Lost: lost}
		for i := range 3 {
			n.quorum.Voters = append(n.quorum.Voters, cluster.Voter{Votes: i < voting})
		}
	}
}

// adviceChanges are the circumstances that a summary depends on, beside the state.
var adviceChanges = map[string]func(*fake){
	"alone":      func(n *fake) { n.s.Replicas = nil },
	"standalone": func(n *fake) { n.v.Nodes["n2"] = cluster.NodeInfo{ID: "n2"} },
	"hosted":     func(n *fake) { n.v.Placement.Copies = 3 },
	"one-copy":   func(n *fake) { n.v.Placement.Copies = 1 },
	"spare":      func(n *fake) { n.v.Hosts = map[string]cluster.HostInfo{"n2": {ID: "n2"}} },
	"first-sync": func(n *fake) {
		n.s.Replicas = []kv.ReplicaStatus{{ID: "n1", Linked: true}}
		n.v.Groups[testGroup].Members[0].Joining = true
	},
	"unlinked":  func(n *fake) { n.s.Replicas = []kv.ReplicaStatus{{ID: "n1"}} },
	"needs-3":   func(n *fake) { n.minInSync = 3 },
	"forgotten": func(n *fake) { n.s.Holds = testGroup },
	"new":       func(n *fake) { n.v.Groups = nil },
	"no-slots":  func(n *fake) { n.s.Slots = 0 },
	"full":      func(n *fake) { n.s.Reason, n.s.Sync.Err = kv.ErrFull, kv.ErrFull },
	"hint":      func(n *fake) { n.s.Reason = &kv.OpError{Err: errPlain, Hint: "Detach it first"} },
	"disk-low":  func(n *fake) { n.s.DiskLow, n.s.DiskFree = true, 900<<20 },
	"disk-full": func(n *fake) { n.s.DiskFull = true },
	"odd-name":  func(n *fake) { n.s.ID = "-a; b" },
	"all-vote":  adviceVoters("n1", 3, nil),
	"two-vote":  adviceVoters("n1", 2, nil),
	"election":  adviceVoters("", 2, nil),
	"no-quorum": adviceVoters("", 1, nil),
	"lost":      adviceVoters("", 1, errPlain),
}

func TestAdvice(t *testing.T) {
	testkit.Slow(t)
	const primary, follows, outside = replica.Primary, replica.Following, replica.Unassigned
	for _, c := range []struct {
		state         replica.State
		changes       string
		verdict       report.Verdict
		says, command string
	}{
		{primary, "alone", report.VerdictWatch, "has no replica", "kvctl replicate NODE n2"},
		{primary, "alone hosted", report.VerdictWatch, "another host", "kvctl plan"},
		{primary, "alone one-copy", report.VerdictWatch, "more copies", "kvctl copies 2"},
		{primary, "alone standalone", report.VerdictOK, "keep backups", ""},
		{primary, "alone odd-name", report.VerdictWatch, "", "kvctl replicate -- NODE '-a; b'"},
		{primary, "first-sync", report.VerdictBusy, "first copy to n1", ""},
		{primary, "first-sync unlinked", report.VerdictWatch, "no replica is in sync",
			"kvctl status"},
		{primary, "first-sync needs-3", report.VerdictWatch, "refuses writes", ""},
		{primary, "needs-3", report.VerdictAct, "Writesrefused", "kvctl replicate NODE n2"},
		{primary, "disk-low", report.VerdictWatch, "only 900 MiB left", ""},
		{primary, "disk-full", report.VerdictAct, "Writesrefused", ""},
		{follows, "disk-full", report.VerdictAct, "about to fail", ""},
		{outside, "forgotten", report.VerdictWatch, "was forgotten", "kvctl replicate n2 n1"},
		{outside, "forgotten hosted spare", report.VerdictOK, "gives its host a copy",
			"kvctl plan"},
		{outside, "new", report.VerdictWatch, "only if the cluster is new", "kvctl join n2 GROUP"},
		{outside, "new forgotten", report.VerdictWatch, "the right cluster", "kvctl status"},
		{replica.Failed, "", report.VerdictAct, "Keep its data", ""},
		{follows, "all-vote", report.VerdictOK, "3 of 3 vote leader: n1", ""},
		{follows, "two-vote", report.VerdictWatch, "Only 2 of 3 voters", "kvctl status"},
		{follows, "election", report.VerdictWatch, "have no leader", "kvctl status"},
		{follows, "no-quorum", report.VerdictAct, "no quorum", "kvctl status"},
		{follows, "lost", report.VerdictAct, "lost its majority", "kvctl status"},
		{replica.Closed, "no-quorum", report.VerdictAct, "is closed", ""},
	} {
		t.Run(c.state.String()+" "+c.changes, func(t *testing.T) {
			n := in(replica.Row{State: c.state})
			for name := range strings.FieldsSeq(c.changes) {
				adviceChanges[name](n)
			}
			got, page := fetch(t, newStatus(n)).Summary, pageWords(t, n, "/")
			if c.verdict == report.VerdictOK { // the page leaves out advice to do nothing
				page += got.Advice + got.Command
			}
			if got.Verdict != c.verdict || got.Command != c.command ||
				!strings.Contains(page, c.says) || !strings.Contains(page, c.command) {
				t.Errorf("%+v", got)
			}
		})
	}
}

func TestAdviceNamesNoGoCall(t *testing.T) {
	call := regexp.MustCompile(
		`\b(Join|Replicate|Reset|Detach|Failover|[A-Z][a-z]+[A-Z]\w+[a-z])\b`)
	for _, row := range replica.Rows() {
		for name, change := range adviceChanges {
			n := in(row)
			change(n)
			if s := diagnose.Summarize(n.picture()); call.MatchString(s.Text + " " + s.Advice) {
				t.Errorf("%v, %s: %+v", row, name, s)
			}
		}
	}
}

func TestOldSyncErrorIsNotShown(t *testing.T) {
	for state, shown := range map[replica.State]bool{replica.Stale: true, replica.Unassigned: true,
		replica.Primary: false, replica.Fenced: false, replica.Following: false} {
		n := in(replica.Row{State: state})
		n.s.Sync = kv.SyncStatus{Started: testTime, Err: errPlain}
		if strings.Contains(pageWords(t, n, "/"), errPlain.Error()) != shown {
			t.Errorf("%v: the error should be shown: %v", state, shown)
		}
		if fetch(t, newStatus(n)).Sync.Error == "" {
			t.Errorf("%v: the JSON has lost the error", state)
		}
	}
}

func TestBytesHaveUnits(t *testing.T) {
	for text, want := range map[string]string{
		"only 209129472 bytes left, 2048 are kept free":   "only 199 MiB left, 2.0 KiB are kept",
		"1024 bytes held, 2048 more do not fit into 3072": "2.0 KiB more do not fit into 3.0 KiB",
		"LSN 209129472 at port 7000":                      "LSN 209129472 at port 7000",
		"of 99999999999999999999 bytes":                   "of 99999999999999999999 bytes",
	} {
		n := in(replica.Row{State: replica.Failed})
		n.s.Reason = errors.New(text)
		if !strings.Contains(pageWords(t, n, "/"), want) {
			t.Errorf("%q is shown as %q", text, words.WithUnits(text))
		}
	}
}
