package tui

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hessonite/kv/kvhttp"
)

// ReportTimeout bounds CLUSTER REPORT at both ends. A survey waits some seconds for hung nodes.
const ReportTimeout = 15 * time.Second

const columns = 80

// askReport returns nil if the server is of a release without CLUSTER REPORT.
func askReport(ctx context.Context, c *redis.Client) (report *kvhttp.ClusterReport, err error) {
	text, err := c.WithTimeout(ReportTimeout).Do(ctx, "cluster", "report").Text()
	if redis.HasErrorPrefix(err, "unknown subcommand") {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal([]byte(text), &report)
	}
	return report, err
}

func (p *picture) verdict() string {
	switch r := p.report; {
	case r == nil && p.cluster["cluster_state"] == "fail",
		r != nil && r.Verdict == kvhttp.VerdictAct:
		return "FAIL"
	case r == nil:
		return "UNKNOWN"
	case len(r.Problems) > 0:
		return "WARN"
	}
	return "OK"
}

// summary says how the cluster is, and what to do about it.
func (p *picture) summary(now time.Time) string {
	var b strings.Builder
	say := func(format string, args ...any) {
		b.WriteString(fold(oneLine(fmt.Sprintf(format, args...))))
	}
	r, seen := p.report, fmt.Sprintf("seen from %s at %s", p.from, now.Format(time.TimeOnly))
	switch {
	case p.cluster == nil:
		return fold("a server that stands alone, " + seen)
	case r == nil:
		return fold(fmt.Sprintf("cluster %s, %s, an older server that cannot ask the others",
			p.verdict(), seen))
	}
	say("cluster %s, %d of %d slots served, %d nodes, %d groups", p.verdict(),
		r.Slots.Served, r.Slots.Total, len(r.Nodes), len(r.Groups))
	if q := r.Quorum; q != nil {
		seen = fmt.Sprintf("%d of %d voters, leader %s, %s", q.Voting, len(q.Voters),
			dash(q.Leader), seen)
	}
	say("%s", seen)
	for _, problem := range r.Problems {
		b.WriteString("\n")
		say("! %s %s", problem.Text, problem.Remedy)
		if problem.Command != "" { // in one line, so that it can be copied
			b.WriteString("    " + oneLine(problem.Command) + "\n")
		}
	}
	return b.String()
}

func oneLine(text string) string { return printable(strings.ReplaceAll(text, "\n", " ")) }

// fold breaks lines that are too long for a terminal, if it can behind a blank or a comma.
func fold(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		rest, indent := []rune(strings.TrimSuffix(line, "\n")), ""
		for ; len(indent)+len(rest) > columns; indent = "  " {
			head := string(rest[:columns-len(indent)])
			if i := strings.LastIndexAny(head, " ,"); i > 0 {
				head = head[:i+1]
			}
			b.WriteString(indent + strings.TrimRight(head, " ") + "\n")
			rest = rest[len([]rune(head)):]
			if rest[0] == ' ' {
				rest = rest[1:]
			}
		}
		b.WriteString(indent + string(rest) + "\n")
	}
	return b.String()
}
