package diagnose

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

func (c *reportBuilder) checkUnowned() {
	if c.out.Slots.Unowned == 0 {
		return
	}
	slots := c.View.Unowned()
	p := c.problem(report.VerdictAct, "unowned_slots").
		says("No group holds %s (%s): requests for them fail.",
			words.Count(slots.Len(), "slot"), words.SlotRanges(slots.String()))
	switch {
	case len(c.View.Former) > 0:
		p.advises("A group has given them up. Assign them to a node that has their data, or " +
			"leave out -adopt to begin empty:").run("assign -adopt NODE unowned")
	case len(c.groups) == 0:
		p.advises("If the cluster is new and its nodes do not join by themselves, open its group:").
			run("join", c.By, "GROUP")
	default:
		p.advises("Give them to a primary, or to a node without a group:").
			run("assign NODE unowned")
	}
}

// checkService finds a problem for each group that has slots which are not served.
func (c *reportBuilder) checkService(g cluster.Group) {
	id := g.Primary.Node
	a := c.Answers[id]
	switch reads, writes := c.service(g); {
	case g.Transition.Disputed():
		by := g.Transition.To
		c.problem(report.VerdictAct, "disputed", by, id).
			says("Group %s is stopped: %s holds acknowledged writes that its last primary lacks. "+
				"A disk may have been put back to an earlier state.", c.name(g), by).
			advises("Start all its members, and back up both sides. Then force the member whose "+
				"data is to count. What only the others hold is lost. This compares them:").
			run("failover -force -dry-run", by)
	case reads.Len() < g.Slots.Len():
		c.deadSlots(g, g.Slots.Minus(reads))
	case writes.Len() == g.Slots.Len() || a.DiskFull: // checkSpace reports that
	case a.Trouble == cluster.HungDisk: // and checkSick this
	case c.lacksInSync(g) > 0:
		c.adviseCopy(g, c.problem(report.VerdictAct, "too_few_in_sync", id).
			says("Group %s refuses writes: it needs %d more in sync.", c.name(g),
				c.lacksInSync(g)))
	default:
		c.problem(report.VerdictWatch, "writes_held", id).
			says("%s holds back writes to %s while they change hands.",
				id, words.Count(g.Slots.Len()-writes.Len(), "slot")).
			advises("This ends by itself within seconds, if there is a quorum:").
			run("status -wait serving")
	}
}

func (c *reportBuilder) deadSlots(g cluster.Group, dead cluster.SlotSet) {
	id, heir := g.Primary.Node, c.heir(g)
	p := c.problem(report.VerdictAct, "dead_slots", id).says("Group %s does not serve %s (%s): %s.",
		c.name(g), words.Count(dead.Len(), "slot"), words.SlotRanges(dead.String()), c.whyDead(g))
	follows := func(m cluster.Member) bool { return c.Answers[m.Node].Linked }
	switch given := c.Answers[id].GivenAway; {
	case c.leaderless():
		p.advises("Bring the quorum back first.").run("status -wait serving")
	case !given.IsEmpty():
		p.advises(`Follow "If Recover loses a split" in docs/tasks/operate.md. It begins with:`).
			run("release", id, cluster.NodeID(given.String()))
	case c.Answers[id].Err != nil && slices.ContainsFunc(g.Members, follows):
		p.advises("Its replicas have not lost it yet. If no failover follows, check the network "+
			"between %s and %s:", c.By, id).run("status -watch")
	case heir == "" && slices.ContainsFunc(g.Members, c.starts):
		p.advises("A member has just started, and may have all data. Wait until the cluster " +
			"has admitted it:").run("status -wait serving")
	case heir == "":
		c.failoverWaits(g, p)
	case g.Transition.Kind != cluster.NoTransition:
		p.advises("This ends by itself, usually within seconds:").run("status -wait serving")
	case c.runs(id) && c.has("slow_voters") && !resigns(g):
		p.advises("The disks of the voters are too slow for a lease. %s Then wait:", adviceVoters).
			run("status -wait serving")
	case c.runs(id) && !resigns(g):
		p.advises("If this lasts, check the disks of the voters, and that %s reaches them:", id).
			run("status -wait serving")
	default:
		p.advises(adviceFailover, heir).run("failover", heir)
	}
}

func (c *reportBuilder) whyDead(g cluster.Group) string {
	id, why := g.Primary.Node, "has no lease"
	switch a := c.Answers[id]; {
	case id == "":
		return "it has no primary"
	case a.Err != nil:
		why = "does not answer"
	case c.is(id, replica.Failed):
		why = "has failed"
	case !c.runs(id):
		why = "was restarted"
	case !a.GivenAway.IsEmpty():
		why = "has given them to a group that the voters have lost"
	case g.Transition.Kind != cluster.NoTransition:
		why = "is being replaced"
	case resigns(g):
		why = "has given up its role"
	case !a.Reads.IsEmpty():
		why = "waits for a decision about them"
	}
	return fmt.Sprintf("its primary %s %s", id, why)
}

// starts reports whether a member answers from a process that the view does not know yet.
func (c *reportBuilder) starts(m cluster.Member) bool {
	a, asked := c.Answers[m.Node]
	return asked && a.Err == nil && a.Incarnation != c.View.Nodes[m.Node].Incarnation
}

// heir returns a member that could lead without a loss, or "".
func (c *reportBuilder) heir(g cluster.Group) cluster.NodeID {
	willing := func(m cluster.Member) bool {
		return m.InSync && m.Health.Trouble < cluster.FullDisk &&
			(m.MemberID != g.Primary || !m.Health.Declines)
	}
	return cmp.Or(c.furthest(g, willing),
		c.furthest(g, func(m cluster.Member) bool { return m.InSync }))
}

// furthest returns the running member with the latest data, of those for which ok is true.
func (c *reportBuilder) furthest(
	g cluster.Group, ok func(cluster.Member) bool,
) (best cluster.NodeID) {
	for _, m := range g.Members {
		a, b := c.Answers[m.Node], c.Answers[best]
		later := cmp.Or(cmp.Compare(a.HoldsEpoch, b.HoldsEpoch), cmp.Compare(a.LSN, b.LSN)) > 0
		if ok(m) && c.runs(m.Node) && (best == "" || later) {
			best = m.Node
		}
	}
	return best
}

// lacksCopies reports whether hosts have yet to make a copy of a group.
func (c *reportBuilder) lacksCopies(g cluster.Group) bool {
	return !g.Slots.IsEmpty() && memberHosts(g) < c.View.Placement.Copies
}

// memberHosts counts the copies of a group. Before a split, a host runs several of its members.
func memberHosts(g cluster.Group) int {
	hosts := map[string]bool{}
	for _, m := range g.Members {
		hosts[m.Node.Host()] = true
	}
	return len(hosts)
}

func (c *reportBuilder) checkCopies(g cluster.Group) {
	if reads, _ := c.service(g); reads.IsEmpty() && !g.Slots.IsEmpty() {
		return // no replica can follow
	}
	id, spare := g.Primary.Node, false
	for _, m := range g.Members {
		switch a := c.Answers[m.Node]; {
		case m.Node == id:
			// A first sync is no fault.
		case c.inStep(g, m), c.syncs(m.Node) && m.Joining && !m.Restarted:
			spare = spare || !c.hosted() || m.Node.Host() != id.Host()
		case c.far(g, m), c.sick(m.Node), a.DiskFull: // a notice or another problem tells of it
		case c.runs(m.Node) && !c.syncs(m.Node) && !slices.Contains(g.Move.To, m.Node):
			c.problem(report.VerdictWatch, "not_in_sync", m.Node).
				says("%s has not caught up with its primary %s.", m.Node, id).because(a.Reason).
				advises("It keeps trying. If this lasts, check its disk and its link to %s:", id).
				run("status -wait insync")
		}
	}
	switch {
	case g.Slots.IsEmpty() || c.lacksInSync(g) > 0 || c.standalone():
	case !spare:
		c.adviseCopy(g, c.problem(report.VerdictWatch, "no_replica", id).
			says("Group %s has no replica in sync: if %s fails, nobody takes over.", c.name(g), id))
	case c.lacksCopies(g) && g.Move.IsZero():
		c.adviseCopy(g, c.problem(report.VerdictWatch, "few_copies", id).
			says("Group %s has %d of %d copies.",
				c.name(g), memberHosts(g), c.View.Placement.Copies))
	}
}

// adviseCopy completes a problem by how the group gets another member in sync.
func (c *reportBuilder) adviseCopy(g cluster.Group, p *problem) {
	behind := func(m cluster.Member) bool { return !c.inStep(g, m) }
	switch {
	case slices.ContainsFunc(g.Members, behind):
		p.advises("See that its other members run. They catch up by themselves:").
			run("status -wait insync")
	case c.View.Placement.Copies == 1:
		p.advises("The cluster is set to keep one copy. With enough hosts, raise that:").
			run("copies 3")
	case c.hosted():
		p.advises("Start another host. The plan says what the copy waits for:").run("plan")
	default:
		p.advises("Start another node, and make it a replica:").
			run("replicate", "NODE", g.Primary.Node)
	}
}

func (c *reportBuilder) checkPlacement() {
	if c.View.Placement.Paused {
		c.problem(report.VerdictWatch, "paused").
			says("Moves are paused: no host drains, and no lost copy or vote is replaced.").
			advises("When the maintenance is over, resume them:").run("resume")
	}
	if c.leaderless() {
		return // every step fails
	}
	if why := c.plan().Stranded; why != "" {
		c.problem(report.VerdictWatch, "no_place").says("A copy has no place.").because(why).
			advises("Add a host, or free space on one. The plan has the details:").run("plan")
	}
	for _, id := range c.ids {
		if why := cmp.Or(c.View.Hosts[string(id)].Trouble, c.Answers[id].Plan.Err); why != "" {
			c.problem(report.VerdictWatch, "move_failed", id).
				says("Host %s could not do its part of the plan.", id).because(why).
				advises("It tries again by itself. If this lasts, remove the cause:").run("plan")
		}
	}
}
