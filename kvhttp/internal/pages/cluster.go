package pages

import (
	"cmp"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/internal/diagnose"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

// overviewRows bounds each list of the cluster's page. The JSON has all rows.
const overviewRows = 500

// mostOthers bounds the links to other hosts that a page offers when its own host is gone.
const mostOthers = 6

// overviewRecent is how long the last change of primary is shown at the top.
const overviewRecent = 15 * time.Minute

// overview is the data of cluster.html, and of service.html on both pages.
type overview struct {
	Service
	Frame frame

	Problems folded[overviewProblem]
	Work     folded[report.ClusterWork]
	Events   folded[overviewEvent]
	Groups   folded[overviewGroup]
	Nodes    folded[overviewNode]
	Bar      []overviewGroup // all groups
	Recent   *overviewEvent
	Others   []overviewNode // the other hosts that have a page
	Cards    serviceCards

	Answering   int
	Expected    int // nodes that answer or should: a drained one need not
	Keys, Bytes int64
	Uncounted   int  // groups whose size is not known
	Unlinked    bool // a node that answers has named no page
}

// folded is a list of which the page shows the first rows, and the rest on request.
type folded[T any] struct {
	First, Rest []T
	Hidden      int
}

func foldAt[T any](first int, all []T) folded[T] {
	shown := all[:min(len(all), overviewRows)]
	if len(shown) <= first+1 { // the fold takes a row itself
		first = len(shown)
	}
	return folded[T]{shown[:first], shown[first:], len(all) - len(shown)}
}

type overviewProblem struct {
	report.Problem
	Cause string
}

// shortCause is the length up to which a problem shows its cause without a fold.
const shortCause = 120

// HasLongCause reports whether the cause would push the remedy off a small screen.
func (p overviewProblem) HasLongCause() bool { return len(p.Cause) > shortCause }

// overviewProblems sets the text of an error apart. It leaves out a command that was just shown,
// unless the remedy announces it.
func overviewProblems(all []report.Problem) (rows []overviewProblem) {
	for i, p := range all {
		row := overviewProblem{Problem: p}
		row.Text, row.Cause, _ = strings.Cut(p.Text, " Cause: ")
		if i > 0 && p.Command == all[i-1].Command && !strings.HasSuffix(p.Remedy, ":") {
			row.Command = ""
		}
		rows = append(rows, row)
	}
	return rows
}

type overviewEvent struct {
	report.ClusterEvent
	Now       time.Time
	GroupName string
}

type overviewGroup struct {
	report.ClusterGroup
	Label string
	Spans []slotSpan
	Nodes []overviewNode
}

type overviewNode struct {
	report.ClusterNode
	Now       time.Time
	Link      string
	GroupName string
}

func makeOverview(s Service) overview {
	r := s.Report
	o := overview{Service: s, Cards: makeCards(s),
		Problems: foldAt(4, overviewProblems(r.Problems)), Work: foldAt(5, r.Work)}
	names := map[string]string{}
	for _, g := range r.Groups {
		names[g.ID] = cmp.Or(g.Name, words.ShortID(g.ID))
	}
	o.addGroups(names, o.addNodes(names))
	var events []overviewEvent
	for _, e := range r.Events {
		events = append(events,
			overviewEvent{e, r.At, cmp.Or(names[e.Group], words.ShortID(e.Group))})
	}
	o.Events = foldAt(3, events)
	// Above an outage, an earlier failover would read as its end.
	if len(events) > 0 && r.Serving && r.At.Sub(events[0].At) < overviewRecent {
		o.Recent = &events[0]
	}
	o.Frame = frame{Verdict: r.Verdict, At: r.At, Node: r.By, Overview: true, Cluster: r.Cluster,
		Others: o.Others}
	return o
}

func (o *overview) addNodes(groupNames map[string]string) map[string]overviewNode {
	var rows []overviewNode
	byID := map[string]overviewNode{}
	for _, n := range o.Report.Nodes {
		row := overviewNode{n, o.Report.At, o.link(n), groupNames[n.Group]}
		rows, byID[n.ID] = append(rows, row), row
		if n.Answers || n.Verdict != report.VerdictOK {
			o.Expected++
		}
		if n.Answers {
			o.Answering++
			o.Unlinked = o.Unlinked || row.Link == ""
		}
	}
	slices.SortStableFunc(rows, func(a, b overviewNode) int {
		return cmp.Or(overviewOrder(a.Verdict, b.Verdict), byNumber(a.Host, b.Host),
			byNumber(a.ID, b.ID))
	})
	for _, row := range rows {
		isOwn := row.Host == cluster.NodeID(o.Report.By).Host()
		if row.ID == row.Host && row.Link != "" && !isOwn && len(o.Others) < mostOthers {
			o.Others = append(o.Others, row)
		}
	}
	o.Nodes = foldAt(12, rows)
	return byID
}

func (o *overview) addGroups(names map[string]string, nodes map[string]overviewNode) {
	for _, g := range o.Report.Groups {
		slots, _ := cluster.ParseSlotSet(g.SlotRanges) // this node has written them
		row := overviewGroup{ClusterGroup: g, Label: names[g.ID], Spans: spans(slots)}
		for _, id := range g.Members {
			row.Nodes = append(row.Nodes, nodes[id])
		}
		o.Bar = append(o.Bar, row)
		if g.Keys < 0 {
			o.Uncounted++
		}
		o.Keys, o.Bytes = o.Keys+max(g.Keys, 0), o.Bytes+max(g.Bytes, 0)
	}
	slices.SortStableFunc(o.Bar, func(a, b overviewGroup) int {
		return overviewOrder(a.Verdict, b.Verdict)
	})
	o.Groups = foldAt(8, o.Bar)
}

// link returns the address of a node's page, or "". Within this process it is relative, so that it
// works through a tunnel or a proxy too.
func (o *overview) link(n report.ClusterNode) string {
	switch by := o.Report.By; {
	case n.ID == by:
		return "./"
	case o.Report.Placement != nil && n.Host == cluster.NodeID(by).Host():
		return "./" + NodeQuery(n.ID)
	}
	u, err := url.Parse(n.URL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" {
		return ""
	}
	if n.ID != n.Host {
		query := u.Query()
		query.Set("node", n.ID)
		u.RawQuery = query.Encode()
	}
	return u.String()
}

// overviewURLs remembers where the nodes' pages are. A node that does not answer may only be cut
// off, and then its page is the one to read.
type overviewURLs struct {
	last atomic.Pointer[map[string]string]
}

func (u *overviewURLs) complete(nodes []report.ClusterNode) {
	last, now := u.last.Load(), map[string]string{}
	for i := range nodes {
		n := &nodes[i]
		if !n.Answers && last != nil {
			n.URL = (*last)[n.ID]
		}
		now[n.ID] = n.URL
	}
	u.last.Store(&now)
}

// overviewOrder puts the worst first, so that a fold hides what matters least.
func overviewOrder(a, b report.Verdict) int { return diagnose.Severity(b) - diagnose.Severity(a) }

// byNumber compares names so that "kv-2" comes before "kv-10".
func byNumber(a, b string) int {
	const digits = "0123456789"
	return cmp.Or(cmp.Compare(strings.TrimRight(a, digits), strings.TrimRight(b, digits)),
		len(a)-len(b), cmp.Compare(a, b))
}

// NodeQuery returns the query that selects a node, or "" for no ID.
func NodeQuery(id string) string {
	if id == "" {
		return ""
	}
	return "?node=" + url.QueryEscape(id)
}
