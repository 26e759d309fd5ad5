package kvhttp

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/survey"
)

// Survey has a node ask all nodes and voters of its cluster for their state, and judges the
// answers. It needs no quorum. A node has two seconds to answer, or longer while a host is starved.
//
// No answer is older than the call. Calls at the same time share one round of questions, and rounds
// are spaced so that the node asks about 100 others a second at most. The error is that of ctx, or
// kv.ErrClosed.
func Survey(ctx context.Context, n *kv.Node) (ClusterReport, error) {
	found, err := hook.NodeOf(n).Survey(ctx)
	if err != nil {
		return ClusterReport{}, err
	}
	return clusterReport(found), nil
}

func (a *adminHandler) serveStatus(w http.ResponseWriter, r *http.Request) error {
	report, err := Survey(r.Context(), a.node)
	if err == nil {
		adminReply(w, r, http.StatusOK, report)
	}
	return err
}

// census turns the result of a survey into a report.
type census struct {
	survey.Result
	ids     []cluster.NodeID // of all that were asked, in order
	groups  []cluster.Group  // ordered by their first slot
	groupOf map[cluster.NodeID]cluster.Group
	out     ClusterReport
}

func clusterReport(found survey.Result) ClusterReport {
	c := newCensus(found)
	c.listVoters()
	for _, g := range c.groups {
		c.listGroup(g)
	}
	for _, id := range c.ids {
		c.out.Nodes = append(c.out.Nodes, c.node(id))
	}
	c.listWork()
	c.listEvents()
	c.findProblems()
	c.noteStarved()
	c.noteUnprotected()
	c.conclude()
	return c.out
}

func newCensus(found survey.Result) *census {
	v := found.View
	c := &census{Result: found, ids: slices.Sorted(maps.Keys(found.Answers)),
		groupOf: map[cluster.NodeID]cluster.Group{}}
	c.out = ClusterReport{
		Format: Format, At: found.At.UTC(), Cluster: found.Cluster, By: string(found.By),
		Slots:    ClusterSlots{Total: cluster.NumSlots, Unowned: v.Unowned().Len()},
		Problems: []Problem{}, Groups: []ClusterGroup{}, Work: []ClusterWork{},
		Events: []ClusterEvent{}, View: v.Version, Level: v.Level, Placement: placementReport(v),
	}
	for _, id := range v.GroupIDs() {
		c.groups = append(c.groups, v.Groups[id])
		for _, m := range v.Groups[id].Members {
			c.groupOf[m.Node] = v.Groups[id]
		}
	}
	if c.leaderless() && len(c.groups) == 0 { // groups may exist, but nobody knows the view
		c.out.Slots.Dead, c.out.Slots.Unowned = cluster.NumSlots, 0
	}
	first := func(g cluster.Group) int {
		for s := range g.Slots.All() {
			return int(s)
		}
		return cluster.NumSlots
	}
	slices.SortStableFunc(c.groups, func(a, b cluster.Group) int { return first(a) - first(b) })
	return c
}

// hosted reports whether hosts place the copies.
func (c *census) hosted() bool { return c.View.Placement.Copies > 0 }

func (c *census) standalone() bool { return len(c.ids) == 1 && c.View.Nodes[c.By].Addr == "" }

func (c *census) leaderless() bool { return c.Quorum != nil && c.Quorum.Leader == "" }

func (c *census) listVoters() {
	q := c.Quorum
	if q == nil {
		return
	}
	voting, all := q.Count()
	out := &ClusterQuorum{Leader: q.Leader, Term: q.Term, LeaderChanges: q.LeaderChanges,
		Voting: voting, Needed: all/2 + 1, Voters: []ClusterVoter{}}
	for _, v := range q.Voters {
		row := ClusterVoter{ID: v.ID, Addr: v.Addr, Text: c.voterText(v), Answers: v.Answers,
			Votes: v.Votes, LogEnd: -1, Error: survey.Text(v.Err)}
		if v.Answers && !v.Older && !v.Foreign {
			row.LogEnd = int64(v.Last)
		}
		out.Voters = append(out.Voters, row)
	}
	c.out.Quorum = out
}

func (c *census) voterText(v cluster.Voter) string {
	switch {
	case !v.Answers:
		return "no answer"
	case v.Foreign:
		return "other cluster"
	case v.Emptied:
		return "lost its disk"
	case v.Joining:
		return "joining"
	case !v.Votes:
		return "does not vote"
	case v.ID == c.Quorum.Leader:
		return "leader"
	}
	return "votes"
}

// service returns the slots of a group for which its primary says that it takes reads, and writes.
func (c *census) service(g cluster.Group) (reads, writes cluster.SlotSet) {
	a := c.Answers[g.Primary.Node]
	if reads = a.Reads.Intersect(g.Slots); !a.DiskFull && a.Lacks == 0 {
		writes = a.Writes.Intersect(reads)
	}
	return reads, writes
}

func (c *census) listGroup(g cluster.Group) {
	reads, writes := c.service(g)
	c.out.Slots.Served += writes.Len()
	c.out.Slots.ReadOnly += reads.Len() - writes.Len()
	c.out.Slots.Dead += g.Slots.Len() - reads.Len()
	out := ClusterGroup{ID: g.ID.String(), Name: g.Name, Verdict: VerdictOK, State: "served",
		Epoch: uint64(g.Epoch), Primary: string(g.Primary.Node), Slots: g.Slots.Len(),
		Served: writes.Len(), SlotRanges: g.Slots.String(), Transition: g.Transition.Kind.String(),
		Members: []string{}, Keys: -1, Bytes: -1}
	if a := c.Answers[g.Primary.Node]; a.State != "" {
		out.Keys, out.Bytes = a.Keys, a.Bytes
	}
	for _, m := range g.Members {
		if m.MemberID == g.Primary {
			out.Members = slices.Insert(out.Members, 0, string(m.Node))
		} else {
			out.Members = append(out.Members, string(m.Node))
		}
		if m.InSync && c.runs(m.Node) {
			out.Copies++
		}
		verdict, _ := c.condition(m.Node)
		out.Verdict = out.Verdict.orWorse(verdict)
	}
	switch {
	case reads.Len() < out.Slots:
		out.State, out.Verdict = "dead", VerdictAct
	case writes.Len() < out.Slots:
		out.State, out.Verdict = "read-only", out.Verdict.orWorse(VerdictWatch)
	case len(g.Members) == 1 && !c.standalone():
		out.Verdict = out.Verdict.orWorse(VerdictWatch)
	}
	c.out.Groups = append(c.out.Groups, out)
}

func (v Verdict) severity() int {
	return slices.Index([]Verdict{VerdictOK, VerdictBusy, VerdictWatch, VerdictAct}, v)
}

func (v Verdict) orWorse(w Verdict) Verdict {
	if w.severity() > v.severity() {
		return w
	}
	return v
}

// inSync reports whether the cluster has all the copies and votes that it should have.
func (c *census) inSync() bool {
	idle := func(v cluster.Voter) bool { return !v.Votes }
	if c.leaderless() || c.Quorum != nil && slices.ContainsFunc(c.Quorum.Voters, idle) {
		return false
	}
	for _, g := range c.groups {
		behind := func(m cluster.Member) bool { return !c.inStep(g, m) }
		if g.Transition.Kind != cluster.NoTransition || slices.ContainsFunc(g.Members, behind) ||
			c.lacksCopies(g) {
			return false
		}
	}
	return !c.has("gave_up")
}

func (c *census) conclude() {
	r := &c.out
	if r.Verdict = VerdictOK; len(r.Problems) > 0 {
		r.Verdict = r.Problems[0].Verdict
	} else if len(r.Work) > 0 {
		r.Verdict = VerdictBusy
	}
	r.Serving = r.Slots.Served == r.Slots.Total
	r.InSync = r.Serving && c.inSync()
	r.Healthy = r.InSync && r.Verdict != VerdictAct && !c.has("no_answer") && !c.has("unknown_node")
	r.Settled = r.Healthy && len(r.Work) == 0 && c.plan() == survey.Plan{}
	all := count(r.Slots.Total, "slot")
	switch down := r.Slots.Dead + r.Slots.Unowned; {
	case down == r.Slots.Total:
		r.Text = "No slot is served."
	case down > 0:
		r.Text = fmt.Sprintf("%s of %s are not served.", grouped(int64(down)), all)
	case !r.Serving:
		r.Text = fmt.Sprintf("%s of %s take no writes.", grouped(int64(r.Slots.ReadOnly)), all)
	default:
		r.Text = fmt.Sprintf("All %s are served.", all)
	}
}

// name returns what people call a group.
func (*census) name(g cluster.Group) string { return cmp.Or(g.Name, short(g.ID.String())) }
