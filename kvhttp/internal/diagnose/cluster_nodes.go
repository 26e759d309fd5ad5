package diagnose

import (
	"cmp"
	"errors"
	"fmt"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// The conditions of a node that are a problem of their own.
const (
	ConditionSilent  = "no answer"
	ConditionFailed  = "failed"
	ConditionUnknown = "not admitted"
	conditionGaveUp  = "gave up"
	conditionLeft    = "left its group"
)

func (c *reportBuilder) is(id cluster.NodeID, s replica.State) bool {
	return c.Answers[id].State == s.String()
}

// runs reports whether a node answers, has not failed, and is the process that the view knows.
// Another process may have lost what the view says that it has.
func (c *reportBuilder) runs(id cluster.NodeID) bool {
	a, asked := c.Answers[id]
	return asked && a.Err == nil && a.Incarnation == c.View.Nodes[id].Incarnation &&
		!c.is(id, replica.Failed) && !c.is(id, replica.Closed)
}

// link returns a member as its primary sees it.
func (c *reportBuilder) link(g cluster.Group, m cluster.Member) survey.Replica {
	for _, r := range c.Answers[g.Primary.Node].Replicas {
		if r.Store == m.Store {
			return r
		}
	}
	return survey.Replica{}
}

// inStep reports whether the view, a member and its primary agree that it could take over now.
func (c *reportBuilder) inStep(g cluster.Group, m cluster.Member) bool {
	a, link := c.Answers[m.Node], c.link(g, m)
	if !m.InSync || !c.runs(m.Node) || a.Group != g.ID || a.Epoch != g.Epoch {
		return false
	}
	follows := a.Linked && c.is(m.Node, replica.Following)
	counted := link.InSync && link.Linked
	return m.MemberID == g.Primary || follows && counted
}

// syncs reports whether a member is on its way into the in-sync set, and nothing has gone wrong.
func (c *reportBuilder) syncs(id cluster.NodeID) bool {
	a, g := c.Answers[id], c.groupOf[id]
	return c.runs(g.Primary.Node) && a.Sync != nil && (a.Linked || a.SyncErr == "") &&
		(c.is(id, replica.Joining) || c.is(id, replica.Resyncing))
}

// drained reports whether a node's host was drained, and the node has no copy left.
func (c *reportBuilder) drained(id cluster.NodeID) bool {
	return c.View.Hosts[id.Host()].Draining && c.groupOf[id].ID.IsZero()
}

// condition says in a few words how a node is.
func (c *reportBuilder) condition(id cluster.NodeID) (report.Verdict, string) {
	a, g := c.Answers[id], c.groupOf[id]
	m, member := g.Member(id)
	switch h := c.health(id); {
	case errors.Is(a.Err, survey.ErrForeign):
		return report.VerdictAct, "other cluster"
	case c.drained(id):
		return report.VerdictOK, "drained"
	case a.Err != nil && !member && c.hosted() && id.Host() != string(id):
		return report.VerdictOK, "retired" // a host closes the further nodes that have no copy
	case a.Err != nil || c.is(id, replica.Closed):
		return report.VerdictWatch, ConditionSilent
	case c.is(id, replica.Failed):
		return report.VerdictAct, ConditionFailed
	case !c.runs(id) && c.leaderless():
		return report.VerdictWatch, "needs a quorum"
	case !c.runs(id):
		return report.VerdictWatch, ConditionUnknown
	case a.DiskFull:
		return report.VerdictAct, "disk full"
	case !member:
		return c.outsider(id)
	case m.MemberID == g.Primary:
		verdict, text := c.leader(g)
		if c.sick(id) {
			return worse(verdict, report.VerdictWatch), text + ", " + h.Ailment().String()
		}
		return verdict, text
	case c.sick(id) && h.Sidelined != cluster.Well:
		return report.VerdictWatch, "sidelined, " + h.Ailment().String()
	case c.sick(id):
		return report.VerdictWatch, h.Ailment().String()
	case c.inStep(g, m):
		return report.VerdictOK, "in sync"
	case c.far(g, m):
		return report.VerdictOK, "follows, far"
	case c.syncs(id):
		return report.VerdictBusy, fmt.Sprintf("syncing %d %%", int(a.Sync.Percent))
	case !a.Linked:
		return report.VerdictWatch, "no link"
	}
	return report.VerdictWatch, "not in sync"
}

func (c *reportBuilder) outsider(id cluster.NodeID) (report.Verdict, string) {
	switch a := c.Answers[id]; {
	case c.View.Hosts[id.Host()].ID != "":
		return report.VerdictOK, "spare"
	case a.GaveUp:
		return report.VerdictAct, conditionGaveUp
	case !a.Holds.IsZero():
		return report.VerdictWatch, conditionLeft
	}
	return report.VerdictOK, "forwards"
}

func (c *reportBuilder) leader(g cluster.Group) (report.Verdict, string) {
	switch reads, writes := c.service(g); {
	case g.Slots.IsEmpty():
		return report.VerdictOK, "no slots"
	case g.Transition.Kind == cluster.HandOver:
		return report.VerdictBusy, "hands over"
	case reads.IsEmpty():
		return report.VerdictAct, "no lease"
	case writes.IsEmpty():
		return report.VerdictWatch, "read-only"
	}
	return report.VerdictOK, "serves"
}

func (c *reportBuilder) node(id cluster.NodeID) report.ClusterNode {
	a, g := c.Answers[id], c.groupOf[id]
	out := report.ClusterNode{ID: string(id), Host: id.Host(), Role: "none",
		Answers: a.Err == nil, Error: survey.Text(a.Err),
		Epoch: -1, LSN: -1, LagRecords: -1, LagBytes: -1, LagSeconds: -1,
		Keys: -1, Bytes: -1, DiskBytes: -1, DiskFreeBytes: -1, MaxLevel: -1,
		SchedulingDelaySeconds: -1, DistanceSeconds: -1}
	out.Verdict, out.Text = c.condition(id)
	h := c.health(id)
	out.Sidelined, out.Declines = ailmentName(h.Sidelined), h.Declines
	if h.Ailment() > cluster.Far {
		out.Ailment = h.Ailment().String()
	}
	if info, listed := c.View.Nodes[id]; listed {
		out.Addr, out.Kind = info.Addr, info.Kind.String()
	}
	if m, member := g.Member(id); member {
		out.Group = g.ID.String()
		out.Role = "replica"
		out.InSync = m.InSync
		if m.MemberID == g.Primary {
			out.Role = "primary"
		} else if r := c.link(g, m); r.Linked {
			out.DistanceSeconds = secondsIfKnown(r.Distance)
			if !c.syncs(id) { // the lag counts only the log, and not what is left to copy
				out.LagRecords = r.Lag
				out.LagBytes = r.LagBytes
				out.LagSeconds = r.LagTime.Seconds()
			}
		}
	}
	if a.Err == nil {
		c.addAnswer(&out, a.Node)
	}
	return out
}

func (c *reportBuilder) addAnswer(out *report.ClusterNode, a survey.Node) {
	out.State = a.State
	out.Since = known(c.At.Add(-a.Age))
	out.Index = a.Index
	out.Epoch = int64(a.HoldsEpoch)
	out.LSN = int64(a.LSN)
	out.Keys = a.Keys
	out.Bytes = a.Bytes
	out.CertExpires = known(a.CertExpires)
	out.MaxLevel = int(a.MaxLevel)
	out.DiskFull = a.DiskFull
	out.KeyID = a.KeyID
	if a.DiskBytes > 0 || a.DiskFree > 0 || a.DiskFull {
		out.DiskBytes, out.DiskFreeBytes = a.DiskBytes, a.DiskFree
	}
	out.SchedulingDelaySeconds = a.Delay.Seconds()
	if a.Transactions != nil {
		out.Transactions = new(transactionReport(kv.TransactionStatus(*a.Transactions)))
	}
	if survey.IsLink(a.URL) {
		out.URL = a.URL
	}
	if !a.Holds.IsZero() {
		out.Holds = a.Holds.String()
	}
	if Severity(out.Verdict) >= Severity(report.VerdictWatch) {
		out.Error = a.Reason
		if out.Role == "replica" && a.State != replica.Following.String() {
			out.Error = cmp.Or(a.Reason, a.SyncErr)
		}
	}
}
