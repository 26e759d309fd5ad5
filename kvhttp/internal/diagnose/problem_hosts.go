package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// health returns what the view, a member and its primary know of its health. The view may lag
// behind, and the member and its primary may not answer.
func (c *reportBuilder) health(id cluster.NodeID) cluster.Health {
	g := c.groupOf[id]
	m, member := g.Member(id)
	h, link := m.Health, c.link(g, m)
	h.Trouble = max(h.Trouble, c.Answers[id].Trouble)
	if !member || m.MemberID == g.Primary {
		return h
	}
	h.Sidelined = cmp.Or(link.Cause, h.Sidelined)
	if link.Sidelined {
		h.Sidelined = cmp.Or(h.Sidelined, cluster.Starved) // earlier releases know no other cause
	}
	if link.Recall >= graveRecall { // a restart ends its probation, but brings it no closer
		h.Sidelined = cmp.Or(h.Sidelined, cluster.Unknown)
	}
	return h
}

// sick reports whether a node has an ailment of which no other problem or work tells.
func (c *reportBuilder) sick(id cluster.NodeID) bool {
	switch a := c.health(id).Ailment(); {
	case c.is(id, replica.Failed):
		return false
	case a > cluster.Far && c.recall(id) >= graveRecall: // a restart or a sync does not end that
		return true
	case a == cluster.Unreachable, a == cluster.FailedStore:
		// The record outlasts a restart until the member is back, and only a primary clears it.
		return c.runs(id) && !c.syncs(id) && c.runs(c.groupOf[id].Primary.Node)
	case a == cluster.FullDisk:
		return !c.Answers[id].DiskFull
	default:
		return a > cluster.Far
	}
}

// far reports whether a member follows, and is out of the in-sync set only for its distance.
func (c *reportBuilder) far(g cluster.Group, m cluster.Member) bool {
	m.Health = c.health(m.Node)
	return m.IsFar() && c.link(g, m).Linked && c.runs(m.Node) && c.is(m.Node, replica.Following)
}

// sickHosts returns the hosts that are sick, whichever problem tells of it.
func (c *reportBuilder) sickHosts() []cluster.NodeID {
	return hostsOf(c.nodes(func(id cluster.NodeID) bool {
		return c.sick(id) || c.Answers[id].DiskFull || c.is(id, replica.Failed)
	}))
}

// The backlog of a sidelined replica is worth a word from longRecall on. From graveRecall on an
// operator must act: writes would fail after the default Patience, and nothing bounds the backlog.
const longRecall, graveRecall = 3 * time.Second, 10 * time.Second

// recall returns how long a member that is kept out would need for its backlog.
func (c *reportBuilder) recall(id cluster.NodeID) time.Duration {
	m, _ := c.groupOf[id].Member(id)
	return c.link(c.groupOf[id], m).Recall
}

// checkSick makes one problem of each sick host, by the worst ailment of its nodes.
func (c *reportBuilder) checkSick() {
	sick := c.nodes(c.sick)
	for _, host := range hostsOf(sick) {
		ids := slices.DeleteFunc(slices.Clone(sick),
			func(id cluster.NodeID) bool { return id.Host() != string(host) })
		var worst cluster.Health
		leads, recall := false, time.Duration(0)
		for _, id := range ids {
			h := c.health(id)
			worst.Trouble = max(worst.Trouble, h.Trouble)
			worst.Sidelined = worst.Sidelined.Worse(h.Sidelined)
			worst.Probation = max(worst.Probation, h.Probation)
			leads = leads || c.groupOf[id].Primary.Node == id
			recall = max(recall, c.recall(id))
		}
		d := diagnosisOf(worst.Ailment())
		p := c.problem(report.VerdictWatch, d.kind, ids...).says("%s is sick: %s.", host, d.says)
		then := "Then wait:"
		switch {
		case leads:
			p.Text += " It still leads, so its group is no better than it is. It gives way to a " +
				"member in sync that would do better, if there is one."
			if worst.Trouble >= cluster.Unreachable {
				p.Verdict = report.VerdictAct
			}
		case worst.Sidelined != cluster.Well:
			p.Text += " It is sidelined, so writes do not wait for it. " + weaker
			if recall >= longRecall {
				p.Text += fmt.Sprintf(" If another host were lost, writes would stop for about "+
					"%.0f s, until it has caught up.", recall.Seconds())
			}
			then = "It returns by itself once it keeps pace:"
			if worst.Probation > 0 {
				then = fmt.Sprintf("It returns by itself once it has kept pace for %.0f s:",
					worst.Probation.Seconds())
			}
			if recall >= graveRecall {
				p.Verdict = report.VerdictAct
				then = "Until it is repaired, write less, and stop no other host. " + then
			}
		default:
			p.Text += " It is not sidelined, so writes may wait for it."
		}
		p.advises("%s %s", d.advice, then).run("status -wait healthy")
	}
}

// resigns reports whether the primary of a group asks to be replaced.
func resigns(g cluster.Group) bool {
	m, _ := g.Member(g.Primary.Node)
	return m.Health.Declines && g.Transition.Kind == cluster.NoTransition
}

// checkResigned tells of a primary that waits for a failover. With manual failover, that lasts.
func (c *reportBuilder) checkResigned(g cluster.Group) {
	id := g.Primary.Node
	if heir := c.heir(g); resigns(g) && heir != "" && heir != id {
		c.problem(report.VerdictAct, "primary_declines", id).
			says("%s is too sick to lead group %s, and asks to be replaced.", id, c.name(g)).
			advises(adviceFailover, heir).run("failover", heir)
	}
}

// slowVoters returns the primary with the slowest renewals of its lease, if neither the network nor
// a lack of processors explains them. It also returns the longest answer of a voter's host.
func (c *reportBuilder) slowVoters() (primary cluster.NodeID, answer time.Duration) {
	for _, id := range c.voters(func(v cluster.Voter) bool { return v.Answers }) {
		answer = max(answer, c.Answers[id].Took)
	}
	limit := slowRenewal + 2*answer
	for _, g := range c.groups {
		if a := c.Answers[g.Primary.Node]; a.Renewal >= limit {
			primary, limit = g.Primary.Node, a.Renewal
		}
	}
	starved := func(id cluster.NodeID) bool { return c.Answers[id].Starved }
	if c.Quorum == nil || slices.ContainsFunc(c.ids, starved) {
		return "", 0
	}
	return primary, answer
}

func (c *reportBuilder) checkRenewals() {
	if id, answer := c.slowVoters(); id != "" {
		c.problem(report.VerdictWatch, "slow_voters", id).
			says("The disks of the voters are slow: %s waits %s for a renewal of its lease, "+
				"although the hosts answer within %s. Leases grow to fit, up to 4 s, so a "+
				"failover takes longer.",
				id, millis(c.Answers[id].Renewal), millis(max(answer, time.Millisecond))).
			advises("%s Then look again:", adviceVoters).run("status")
	}
}
