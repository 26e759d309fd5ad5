package diagnose

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// failoverWaits completes the problem of a group in which no member in sync runs.
func (c *reportBuilder) failoverWaits(g cluster.Group, p *problem) {
	p.Kind = "failover_waits"
	p.Text += " No member in sync is there to take over." + c.whyUnsure(g)
	first := c.beforeForce(g)
	best := c.furthest(g, func(m cluster.Member) bool { return c.Answers[m.Node].Holds == g.ID })
	empty := c.furthest(g, func(cluster.Member) bool { return true })
	switch {
	case best != "":
		p.advises("%s force the one with the latest data. Acknowledged writes may be lost:", first).
			run("failover -force", best)
		i := slices.IndexFunc(c.groups, func(other cluster.Group) bool { return other.ID == g.ID })
		c.out.Groups[i].BestCopy = string(best)
	case empty != "":
		p.advises("%s restore a backup, or let the group begin again without its data:", first).
			run("failover -force", empty)
	default:
		p.advises("%s restore a backup:", first).run("help restore")
	}
}

// whyUnsure says why members that have come back with their disks do not count as in sync, if there
// are any. The view does not tell a loss of power from damage.
func (c *reportBuilder) whyUnsure(g cluster.Group) string {
	if id := g.UnsureCopy(); id != "" {
		return fmt.Sprintf(" The directory of %s is a copy that may be out of date.", id)
	}
	unsure := membersThat(g, func(m cluster.Member) bool { return m.Unsure })
	if len(unsure) == 0 {
		return ""
	}
	return fmt.Sprintf(" A loss of power, a crash of the machine or damage may have taken the "+
		"last writes from %s. Only SyncAlways keeps them through a loss of power.",
		c.list(unsure))
}

// beforeForce returns the beginning of a remedy: what to try before a forced failover.
func (c *reportBuilder) beforeForce(g cluster.Group) string {
	if awaited := membersThat(g, func(m cluster.Member) bool { return m.InSync }); awaited != nil {
		return fmt.Sprintf("Bring back a member in sync (%s) with its data: then nothing is "+
			"lost. If none can return,", c.list(awaited))
	}
	if away := membersThat(g, func(m cluster.Member) bool { return !c.runs(m.Node) }); away != nil {
		return fmt.Sprintf("Start %s, so that all members can be compared. Then", c.list(away))
	}
	return "All members run, so there is none to wait for. Now"
}

func membersThat(g cluster.Group, ok func(cluster.Member) bool) (ids []cluster.NodeID) {
	for _, m := range g.Members {
		if ok(m) {
			ids = append(ids, m.Node)
		}
	}
	return ids
}

// adviseOneForce gives the groups that wait for a forced failover one command, if they are several.
// A loss of power stops all groups at once.
func (c *reportBuilder) adviseOneForce() {
	var single []string
	for _, g := range c.out.Groups {
		if g.BestCopy != "" {
			var p problem
			p.run("failover -force", cluster.NodeID(g.BestCopy))
			single = append(single, p.Command)
		}
	}
	for i, p := range c.out.Problems {
		if len(single) > 1 && slices.Contains(single, p.Command) {
			(*problem)(&c.out.Problems[i]).run("failover -force -all")
		}
	}
}
