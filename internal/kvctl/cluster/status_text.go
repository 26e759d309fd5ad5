package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/internal/kvctl/console"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp"
)

const (
	statusBarWidth = 20
	statusEvents   = 5
)

// StatusText returns a report for a terminal, the most urgent first.
func StatusText(r kvhttp.ClusterReport) string {
	p := statusPage{ClusterReport: r}
	p.paragraph(statusWord(r.Verdict)+": ", r.Text)
	p.paragraph("Copies: ", r.CopiesText)
	p.paragraph("Backup: ", r.BackupText)
	view := fmt.Sprintf("view %d, feature level %d", r.View, r.Level)
	if r.View == 0 {
		view = "its groups are not known without a quorum"
	}
	p.paragraph("", fmt.Sprintf("Cluster %s as %s finds it: %s.", r.Cluster, r.By, view))
	p.problems()
	p.notices()
	p.work()
	p.groups()
	p.keys()
	p.transactions()
	p.archive()
	p.voters()
	p.events()
	return p.String()
}

// statusPage collects the text of a report. Each of its methods adds one section.
type statusPage struct {
	strings.Builder
	kvhttp.ClusterReport
}

func statusWord(v kvhttp.Verdict) string {
	switch v {
	case kvhttp.VerdictOK:
		return "OK"
	case kvhttp.VerdictBusy:
		return "BUSY"
	case kvhttp.VerdictWatch:
		return "WARNING"
	}
	return "ACT NOW"
}

// paragraph wraps a text beside its label.
func (p *statusPage) paragraph(label, text string) {
	p.WriteString(label + console.Wrap(text, strings.Repeat(" ", len(label)))[len(label):])
}

func (p *statusPage) heading(format string, args ...any) {
	p.WriteString("\n" + console.Wrap(fmt.Sprintf(format, args...), ""))
}

func (p *statusPage) problems() {
	const indent = "         "
	for _, problem := range p.Problems {
		p.WriteString("\n")
		p.paragraph(statusWord(problem.Verdict)+"  ", problem.Text)
		p.paragraph(indent, problem.Remedy)
		p.WriteString(indent + "  " + console.Escape(problem.Command) +
			"\n") // one line, to be copied
	}
}

func (p *statusPage) notices() {
	for _, notice := range p.Notices {
		p.WriteString("\n")
		p.paragraph("NOTE     ", notice.Text)
	}
}

func (p *statusPage) work() {
	if len(p.Work) > 0 {
		p.heading("In progress")
	}
	for _, w := range p.Work {
		bar := fmt.Sprintf("  [%s]        ", strings.Repeat(".", statusBarWidth))
		percent := int(min(w.Percent, 100))
		if w.Percent >= 0 {
			done := percent * statusBarWidth / 100
			bar = fmt.Sprintf("  [%s%s] %3d %%  ",
				strings.Repeat("#", done), strings.Repeat("-", statusBarWidth-done), percent)
		}
		if w.LeftSeconds >= 1 {
			w.Text += fmt.Sprintf(", %v left", time.Duration(w.LeftSeconds)*time.Second)
		}
		p.paragraph(bar, w.Text)
	}
}

func (p *statusPage) groups() {
	rows := [][]string{
		{"NODE", "ROLE", "CONDITION", "LAG", "DATA", "INDEX", "DISK FREE", "CERT UNTIL"}}
	for _, n := range p.Nodes {
		rows = append(rows, statusRow(n))
	}
	lines := console.FormatTable(rows)
	lineOf := map[string]string{}
	outside := ""
	for i, n := range p.Nodes {
		lineOf[n.ID] = lines[i+1]
		if n.Group == "" {
			outside += lines[i+1]
		}
	}
	for _, g := range p.Groups {
		ranges := cmp.Or(g.SlotRanges, "none")
		keys := ""
		if n := strings.Count(ranges, ",") + 1; n > 3 {
			ranges = fmt.Sprintf("in %d ranges", n)
		}
		if g.Keys >= 0 {
			keys = fmt.Sprintf(", keys %d", g.Keys)
		}
		p.heading("Group %s: %s, slots %s, epoch %d%s",
			cmp.Or(g.Name, fmt.Sprintf("%.8s", g.ID)), g.State, ranges, g.Epoch, keys)
		p.WriteString(lines[0])
		for _, id := range g.Members {
			p.WriteString(lineOf[id])
		}
	}
	if outside != "" {
		title := "In no group"
		if len(p.Groups) == 0 {
			title = "Nodes"
		}
		p.heading("%s", title)
		p.WriteString(lines[0] + outside)
	}
}

func statusRow(n kvhttp.ClusterNode) []string {
	var data, index, free, cert string
	if n.Bytes >= 0 {
		data = console.FormatSize(n.Bytes)
	}
	if n.Index != kv.IndexNone.String() { // a cluster that never scans needs no column
		index = n.Index
	}
	if n.DiskFreeBytes >= 0 {
		free = console.FormatSize(n.DiskFreeBytes)
	}
	if n.CertExpires != nil {
		cert = n.CertExpires.Format(time.DateOnly)
	}
	return []string{n.ID, n.Role, n.Text, console.FormatNumber(n.LagRecords), data, index, free,
		cert}
}

// keys says nothing in a cluster that is not encrypted.
func (p *statusPage) keys() {
	var ids []string
	hosts := map[string][]string{}
	for _, n := range p.Nodes {
		if n.KeyID == "" || slices.Contains(hosts[n.KeyID], n.Host) {
			continue
		}
		hosts[n.KeyID] = append(hosts[n.KeyID], n.Host)
		if len(hosts[n.KeyID]) == 1 {
			ids = append(ids, n.KeyID)
		}
	}
	if len(ids) == 0 || (len(ids) == 1 && ids[0] == survey.NoKey) {
		return
	}
	p.heading("Encryption keys")
	for _, id := range ids {
		p.paragraph("  ", id+": "+strings.Join(hosts[id], ", "))
	}
}

// transactions says nothing in a cluster that has none.
func (p *statusPage) transactions() {
	t := p.Transactions
	if t == nil || (t.Calls == 0 && t.Intents == 0) {
		return
	}
	p.heading("Transactions: calls %d, conflicts %d, retries %d, intents %d",
		t.Calls, t.Conflicts, t.Retries, t.Intents)
	if t.Intents > 0 {
		age := time.Duration(t.OldestIntentSeconds * float64(time.Second))
		p.paragraph("  ", fmt.Sprintf("The oldest intent is %v old. Its home is slot %d.",
			age.Round(time.Millisecond), t.OldestIntentHome))
	}
}

func (p *statusPage) archive() {
	a := p.Archive
	if a == nil {
		return
	}
	age := time.Duration(a.AgeSeconds * float64(time.Second)).Round(time.Second)
	if a.LastCut == nil {
		p.heading("Archive: no backup in %v", age)
	} else {
		p.heading("Archive: the last good backup is %v old", age)
	}
	if a.Failure != a.Trouble {
		p.paragraph("  ",
			fmt.Sprintf("The last attempt, by %s, has failed: %s", a.Holder, a.Failure))
	}
	if a.Trouble != "" {
		p.paragraph("  ", "Trouble: "+a.Trouble)
	}
	if a.Oldest != nil {
		p.paragraph("  ", "The oldest restore point is "+
			a.Oldest.UTC().Format(time.RFC3339Nano)+".")
	}
	if a.Checked != nil {
		p.paragraph("  ", "Its files were read back at "+a.Checked.UTC().Format(time.RFC3339)+".")
	}
	if a.Drilled != nil {
		p.paragraph("  ", "A drill has restored it at "+a.Drilled.UTC().Format(time.RFC3339)+".")
	}
}

func (p *statusPage) voters() {
	q := p.Quorum
	if q == nil {
		return
	}
	leader := "NO LEADER"
	if q.Leader != "" {
		leader = "leader " + q.Leader
	}
	p.heading("Voters: %d of %d vote, %d needed, %s, term %d, leader changes %d",
		q.Voting, len(q.Voters), q.Needed, leader, q.Term, q.LeaderChanges)
	rows := [][]string{{"VOTER", "CONDITION", "LOG", "ADDRESS"}}
	for _, v := range q.Voters {
		rows = append(rows, []string{v.ID, v.Text, console.FormatNumber(v.LogEnd), v.Addr})
	}
	p.WriteString(strings.Join(console.FormatTable(rows), ""))
}

func (p *statusPage) events() {
	if len(p.Events) > 0 {
		p.heading("Last changes of primary (UTC)")
	}
	for _, e := range p.Events[:min(len(p.Events), statusEvents)] {
		p.paragraph("  "+e.At.Format(time.DateTime)+"  ", e.Text)
	}
}
