package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvhttp/internal/words"
	"github.com/hessonite/kv/kvhttp/report"
	"github.com/hessonite/kv/replica"
)

// noteUnprotected tells of ports that unknown peers could use. That is no problem of the report,
// because it cannot know whether a firewall protects them.
func (c *reportBuilder) noteUnprotected() {
	ids := c.nodes(func(id cluster.NodeID) bool { return c.Answers[id].Unprotected != "" })
	if len(ids) == 0 {
		return
	}
	notice := report.Notice{Kind: "unprotected"}
	var hosts []cluster.NodeID // the nodes of a host share its port
	for _, id := range ids {
		notice.Nodes = append(notice.Nodes, string(id))
		if host := cluster.NodeID(id.Host()); !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	notice.Text = fmt.Sprintf("%s %s.", hosts[0], c.Answers[ids[0]].Unprotected)
	if len(hosts) > 1 {
		notice.Text += fmt.Sprintf(" Not protected either: %s.", c.list(hosts[1:]))
	}
	notice.Text += " Whoever can pass for a node can read and change all data. Let only the " +
		`cluster's hosts reach each other's ports, or see "Certificates" in docs/run/operations.md.`
	c.out.Notices = append(c.out.Notices, notice)
}

// StarvedAdvice follows the sentence that says who is starved.
const StarvedAdvice = "Requests and failovers take longer. Give the service more CPUs, or let " +
	`fewer of its goroutines compute at a time. See "A busy service" in docs/run/tuning.md.`

// noteStarved tells of hosts whose goroutines wait long for a processor. That is no problem of the
// report, because such hosts serve: a peak of traffic must not fail a script's check.
func (c *reportBuilder) noteStarved() {
	ids := c.nodes(func(id cluster.NodeID) bool { return c.Answers[id].Starved })
	if len(ids) == 0 {
		return
	}
	notice := report.Notice{Kind: "starved"}
	delays := map[string]time.Duration{} // the nodes of a host share its process
	for _, id := range ids {
		notice.Nodes = append(notice.Nodes, string(id))
		delays[id.Host()] = max(delays[id.Host()], c.Answers[id].Delay)
	}
	worstFirst := func(a, b string) int {
		return cmp.Or(cmp.Compare(delays[b], delays[a]), cmp.Compare(a, b))
	}
	var hosts []cluster.NodeID
	for _, host := range slices.SortedFunc(maps.Keys(delays), worstFirst) {
		hosts = append(hosts, cluster.NodeID(host+" ("+words.Delay(delays[host].Seconds())+")"))
	}
	notice.Text = fmt.Sprintf("Starved of CPU time: goroutines wait for a processor on %s. %s",
		c.list(hosts), StarvedAdvice)
	sidelined := c.nodes(func(id cluster.NodeID) bool {
		m, member := c.groupOf[id].Member(id)
		return member && c.sidelined(c.groupOf[id], m)
	})
	if len(sidelined) > 0 {
		notice.Text += fmt.Sprintf(" Sidelined, so that writes do not wait: %s.", c.list(sidelined))
	}
	c.out.Notices = append(c.out.Notices, notice)
}

// sidelined reports whether a member follows, and its primary keeps it out of the in-sync set
// because it is starved.
func (c *reportBuilder) sidelined(g cluster.Group, m cluster.Member) bool {
	link := c.link(g, m)
	return link.Sidelined && link.Linked && c.runs(m.Node) && c.is(m.Node, replica.Following)
}
