package kvtest

import (
	"fmt"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
)

// Split makes NewGroup open that many groups of n nodes each, as in a cluster that has grown. The
// groups divide the shards evenly, in their order. Every node answers for every key, and a batch
// with keys of two groups fails with kv.ErrCrossGroup. The nodes behave as those of package kvhost
// do, which is where clusters grow: Watch, Follow, Position and Backup cover all groups.
//
// Group g, from 0, has the nodes g*n to g*n+n-1, and the first of them leads it. The groups are
// named "main", "main-2", "main-3" and so on. There can be 1 to cluster.NumShards of them.
func Split(groups int) Option {
	return func(c *Cluster, _ *[]cluster.Option) { c.groups = groups }
}

// NewGroup opens n nodes that form one group with all slots, or several such groups with Split.
// Node 0 is the primary, the others are in sync, and failover is automatic. Restart lets a node
// join its group again. The nodes are closed when the test ends.
func NewGroup(t testing.TB, n int, opts ...Option) *Cluster {
	t.Helper()
	automatic := WithCoordinator(cluster.WithAutoFailover(true))
	c, copts := configured(t, append([]Option{automatic}, opts...))
	switch {
	case c.groups < 1 || c.groups > cluster.NumShards:
		t.Fatalf("kvtest.Split(%d): give 1 to %d groups", c.groups, cluster.NumShards)
	case n < 0 || n == 0 && c.groups > 1:
		t.Fatalf("kvtest.NewGroup with %d nodes: a group needs at least one", n)
	}
	c.groupSize = n
	c.openNodes(c.groups*n, copts)
	if c.groups > 1 {
		c.divideSlots()
	}
	for i := range c.nodes {
		c.join(i)
	}
	return c
}

// groupName returns the name of group g, from 0.
func groupName(g int) string {
	if g == 0 {
		return "main"
	}
	return fmt.Sprintf("main-%d", g+1)
}

// divideSlots lets the first node of each group open it, and waits until all nodes know the groups.
// It does not call Node.Split: a group that comes out of that has no name by which a node that
// restarts empty could join it.
func (c *Cluster) divideSlots() {
	c.t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	start := func(g int) int { return g * cluster.NumShards / c.groups * cluster.SlotsPerShard }
	var view uint64
	for g := range c.groups {
		i := g * c.groupSize
		slots := cluster.Slots(cluster.Slot(start(g)), cluster.Slot(start(g+1)-1))
		if _, err := c.Node(i).AssignSlots(ctx, slots, kv.GroupName(groupName(g))); err != nil {
			c.t.Fatalf("%s opens group %s: %v", ID(i), groupName(g), err)
		}
		view = c.Node(i).Status().View
	}
	for i := range c.nodes {
		c.WaitStatus(i, "aware of all groups", func(s kv.Status) bool { return s.View >= view })
	}
}

func (c *Cluster) join(i int) {
	c.t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	name := groupName(i / c.groupSize)
	if err := c.Node(i).Join(ctx, name); err != nil {
		c.t.Fatalf("%s joins group %s: %v", ID(i), name, err)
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
