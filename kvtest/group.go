package kvtest

import (
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// groupName is the name of the group that NewGroup makes.
const groupName = "main"

// NewGroup opens n nodes that form one group with all slots. Node 0 is the primary, the others are
// in sync, and failover is automatic. Restart lets a node join the group again. The nodes are closed
// when the test ends.
func NewGroup(t testing.TB, n int, opts ...Option) *Cluster {
	t.Helper()
	automatic := WithCoordinator(cluster.WithAutoFailover(true))
	c := NewCluster(t, n, append([]Option{automatic}, opts...)...)
	c.group = true
	for i := range n {
		c.join(i)
	}
	return c
}

func (c *Cluster) join(i int) {
	c.t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	if err := c.Node(i).Join(ctx, groupName); err != nil {
		c.t.Fatalf("%s joins the group: %v", ID(i), err)
	}
}

// Primary waits until a node is a primary, and returns its index. If there are several groups, it
// returns the lowest index. The test fails after a minute.
func (c *Cluster) Primary() int {
	c.t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	again := time.NewTicker(5 * time.Millisecond)
	defer again.Stop()
	for {
		for i, m := range c.nodes {
			if leads(m.node) {
				return i
			}
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			c.t.Fatalf("no node became a primary:\n%v", c.Coordinator.View())
		}
	}
}

func leads(n *kv.Node) bool { return n.Status().State == replica.Primary }
