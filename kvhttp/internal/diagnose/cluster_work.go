package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/survey"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
)

const clusterEvents = 20 // the most in a report

func (c *reportBuilder) listWork() {
	for _, g := range c.groups {
		c.listSyncs(g)
		c.listIndexes(g)
		c.listChange(g)
		c.listMove(g)
	}
	for _, id := range slices.Sorted(maps.Keys(c.View.Hosts)) {
		if c.View.Hosts[id].Draining {
			c.listDrain(id)
		}
	}
	joins := func(v cluster.Voter) bool { return v.Joining && v.Answers && !v.Foreign }
	for _, id := range c.voters(joins) {
		c.work("voter", cluster.Group{}, id, -1, "%s gets the voters' log", id)
	}
	// While a member is away, the planner only waits for it, and the problems say more.
	next := c.plan().Next
	if next != "" && len(c.out.Work) == 0 && !c.View.Placement.Paused && c.inSync() {
		c.work("plan", cluster.Group{}, "", -1, "next: %s", next)
	}
	c.listParts()
}

func (c *reportBuilder) work(kind string, g cluster.Group, id cluster.NodeID, percent float64,
	format string, args ...any) *report.ClusterWork {
	w := report.ClusterWork{Kind: kind, Text: fmt.Sprintf(format, args...), Node: string(id),
		Percent: max(-1, min(percent, 100)), LeftSeconds: -1}
	if !g.ID.IsZero() {
		w.Group = g.ID.String()
	}
	c.out.Work = append(c.out.Work, w)
	return &c.out.Work[len(c.out.Work)-1]
}

func (c *reportBuilder) listSyncs(g cluster.Group) {
	for _, m := range g.Members {
		s := c.Answers[m.Node].Sync
		if c.syncs(m.Node) {
			w := c.work("sync", g, m.Node, s.Percent, "%s syncs from %s", m.Node, g.Primary.Node)
			if s.Left >= 0 {
				w.LeftSeconds = s.Left.Seconds()
			}
		}
	}
}

func (c *reportBuilder) listIndexes(g cluster.Group) {
	for _, m := range g.Members {
		a, then := c.Answers[m.Node], ""
		if c.link(g, m).IndexAwaited {
			then = "; a hand-over or split to it waits for that"
		}
		if c.runs(m.Node) && (a.Index == kv.IndexBuilding.String() || then != "") {
			c.work("index", g, m.Node, a.IndexPercent, "%s builds its key index%s", m.Node, then)
		}
	}
}

func (c *reportBuilder) listChange(g cluster.Group) {
	to := g.Transition.To
	switch {
	case g.Transition.Disputed(): // only an operator ends it
	case g.Transition.Kind == cluster.HandOver:
		c.work("handover", g, to, -1, "%s hands group %s over to %s", g.Primary.Node, c.name(g), to)
	case g.Transition.Kind == cluster.Failover && c.heir(g) != "" && !c.leaderless():
		c.work("failover", g, to, -1, "group %s chooses a new primary", c.name(g))
	}
}

func (c *reportBuilder) listMove(g cluster.Group) {
	switch split, m := g.Splitting, g.Move; {
	case len(split.To) > 0:
		c.work("split", g, split.To[0], c.copied(g, split.To), "group %s gives %s to %s",
			c.name(g), words.Count(split.Slots.Len(), "slot"), c.list(split.To))
	case len(m.To) > 0:
		c.work("move", g, m.To[0], c.copied(g, m.To), "group %s goes to %s: %s",
			c.name(g), m.To[0], m.Reason)
	}
}

// copied returns how much of a group these nodes have, in percent.
func (c *reportBuilder) copied(g cluster.Group, to []cluster.NodeID) (sum float64) {
	for _, id := range to {
		if m, _ := g.Member(id); m.InSync {
			sum += 100
		} else if s := c.Answers[id].Sync; s != nil {
			sum += s.Percent
		}
	}
	return sum / float64(max(1, len(to)))
}

// listDrain lists what a host has yet to give away. The percentage is of that, because nobody
// remembers what it had.
func (c *reportBuilder) listDrain(host string) {
	groups := 0
	sum := 0.0
	id := cluster.NodeID(host)
	for member, g := range c.groupOf {
		if member.Host() == host {
			groups++
			if g.Move.From == member {
				sum += c.copied(g, g.Move.To)
			}
		}
	}
	if groups > 0 {
		c.work("drain", cluster.Group{}, id, sum/float64(groups), "%s drains: %s left",
			id, words.Count(groups, "group"))
	} else if len(c.voters(func(v cluster.Voter) bool { return v.ID == host })) > 0 {
		c.work("drain", cluster.Group{}, id, -1, "%s drains: its vote is left", id)
	}
}

// plan returns what any host's planner has left to do. All hosts plan for the whole cluster.
func (c *reportBuilder) plan() (p survey.Plan) {
	for _, id := range c.ids {
		its := c.Answers[id].Plan
		p.Next, p.Stranded = cmp.Or(p.Next, its.Next), cmp.Or(p.Stranded, its.Stranded)
	}
	return p
}

// listEvents makes one event of what all members remember of a change. The new primary knows most.
func (c *reportBuilder) listEvents() {
	if c.standalone() { // its restarts are no failovers
		return
	}
	changes := map[cluster.On]survey.Change{}
	for _, id := range c.ids {
		for _, e := range c.Answers[id].Changes {
			key := cluster.On{Group: e.Group, Epoch: e.Epoch}
			if _, told := changes[key]; !told || e.To == id {
				changes[key] = e
			}
		}
	}
	list := slices.SortedFunc(maps.Values(changes), func(a, b survey.Change) int {
		return cmp.Or(cmp.Compare(a.Age, b.Age), cmp.Compare(b.Epoch, a.Epoch),
			cmp.Compare(a.To, b.To))
	})
	for _, e := range list[:min(len(list), clusterEvents)] {
		c.out.Events = append(c.out.Events, c.event(e))
	}
}

func (c *reportBuilder) event(e survey.Change) report.ClusterEvent {
	out := report.ClusterEvent{At: c.At.Add(-e.Age).UTC(), Kind: "failover",
		Group: e.Group.String(),
		From:  string(e.From), To: string(e.To), Seconds: -1}
	lives := c.Answers[e.From].Incarnation == e.Process
	switch {
	case !e.Failover:
		out.Kind, out.Text = "handover", fmt.Sprintf("%s handed over to %s", e.From, e.To)
	case e.From == e.To:
		out.Text = fmt.Sprintf("%s came back, and took over again", e.To)
	case e.Ordered:
		out.Text = fmt.Sprintf("%s took over from %s by order", e.To, e.From)
	case lives:
		out.Text = fmt.Sprintf("%s dropped out, %s took over", e.From, e.To)
	default:
		out.Text = fmt.Sprintf("%s died, %s took over", e.From, e.To)
	}
	if e.Took >= 0 {
		out.Seconds = e.Took.Seconds()
		took := words.Duration(out.Seconds)
		if e.Took >= time.Second && e.Took < time.Minute {
			took = fmt.Sprintf("%.1f s", out.Seconds)
		}
		out.Text += " in " + took
	}
	return out
}
