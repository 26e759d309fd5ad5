package kvhttp

import (
	"fmt"
	"slices"

	"github.com/hessonite/kv/cluster"
)

// noteUnprotected tells of ports that strangers could use. That is no problem of the report,
// because it cannot know whether a firewall protects them.
func (c *census) noteUnprotected() {
	ids := c.nodes(func(id cluster.NodeID) bool { return c.Answers[id].Unprotected != "" })
	if len(ids) == 0 {
		return
	}
	notice := Notice{Kind: "unprotected"}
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
		`cluster's hosts reach each other's ports, or see "Certificates" in docs/operations.md.`
	c.out.Notices = append(c.out.Notices, notice)
}
