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
)

// noteUnprotected tells of ports that unknown peers could use. That is no problem of the report,
// because it cannot know whether a service mesh protects them.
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
	notice.Text += " Whoever can pass for a node can read and change all data. Unless a " +
		`service mesh guards the ports, see "Change the secret" in docs/tasks/deploy.md.`
	c.out.Notices = append(c.out.Notices, notice)
}

// StarvedAdvice follows the sentence that says who is starved.
const StarvedAdvice = "Requests and failovers take longer. Give the service more CPUs, or let " +
	`fewer of its goroutines compute at a time. See "A busy service" in docs/tasks/deploy.md.`

// noteStarved tells of hosts whose goroutines wait long for a processor. That is no problem of the
// report, because such hosts serve: a peak of traffic must not fail a script's check. It becomes
// one when a host is so much worse off than the others that it is sidelined.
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
	c.out.Notices = append(c.out.Notices, notice)
}

// noteDistances tells what far replicas cost, and what is weaker without them. It gives the longest
// distance of each kind.
func (c *reportBuilder) noteDistances() {
	var waitedFor, spared []cluster.NodeID
	var cost, saving time.Duration
	for _, g := range c.groups {
		for _, m := range g.Members {
			switch link := c.link(g, m); {
			case m.MemberID == g.Primary:
			case link.Far:
				waitedFor, cost = append(waitedFor, m.Node), max(cost, link.Distance)
			case c.far(g, m):
				spared, saving = append(spared, m.Node), max(saving, link.Distance)
			}
		}
	}
	c.note("distance", waitedFor, "Every write waits for a replica that is much farther away than "+
		"the others: %s, with a round trip of %s. "+
		"The option SidelineFar of kvhost can spare that, "+
		"at the price of one copy in sync.", c.list(hostsOf(waitedFor)), millis(cost))
	c.note("far", spared, "Writes do not wait for %s, with a round trip of %s, as SidelineFar "+
		"asks. If all members in sync lose their last writes together, as in a loss of power, "+
		"only a forced failover helps.", c.list(hostsOf(spared)), millis(saving))
}

// noteDeclines tells of replicas that were sick as primaries. Some faults show only in that role.
func (c *reportBuilder) noteDeclines() {
	ids := c.nodes(func(id cluster.NodeID) bool {
		return c.health(id).Declines && c.groupOf[id].Primary.Node != id
	})
	c.note("declines", ids, "Sick as primary, and not given that role back for a minute or more: "+
		"%s. The log of that host has the cause.", c.list(hostsOf(ids)))
}

// note adds a notice, unless it is about nobody.
func (c *reportBuilder) note(kind string, about []cluster.NodeID, format string, args ...any) {
	notice := report.Notice{Kind: kind, Text: fmt.Sprintf(format, args...)}
	for _, id := range about {
		notice.Nodes = append(notice.Nodes, string(id))
	}
	if len(about) > 0 {
		c.out.Notices = append(c.out.Notices, notice)
	}
}
