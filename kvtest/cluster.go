package kvtest

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/private"
	"github.com/hessonite/kv/internal/testing/dircopy"
	"github.com/hessonite/kv/kvhost"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// Cluster is a number of nodes, named n1, n2, …, that know one another. Its methods must be called
// from the test's goroutine.
type Cluster struct {
	Network     *transport.Network
	Coordinator cluster.Coordinator

	t             testing.TB
	configure     func(i int, o *kv.Options)
	configureHost []func(i int, o *kvhost.Options)
	open          func(*transport.Network, cluster.Options) Coordinators
	coordinators  Coordinators
	disk          bool
	groups        int // what Split has asked for, or 1
	groupSize     int // nodes in each group; 0 unless NewGroup has made the cluster
	nodes         []*member
}

// member is one node, and what would die with its process.
type member struct {
	node      *kv.Node
	transport transport.Transport
	proxy     *coordinatorProxy
	dir       string // "" if the data is in memory
}

// Option changes NewHosts, NewCluster or NewGroup.
type Option func(*Cluster, *[]cluster.Option)

// WithOptions calls f with the index and the options of each node before the node is opened, and
// again before Restart opens it. f may change the options. For NewHosts, they are those of
// kvhost.Options.Node.
func WithOptions(f func(i int, o *kv.Options)) Option {
	return func(c *Cluster, _ *[]cluster.Option) { c.configure = f }
}

// OnDisk makes each node keep its data in a directory of its own, below the test's temporary
// directory. Kill leaves the directory as it is at that moment, and Restart opens what was left.
func OnDisk() Option {
	return func(c *Cluster, _ *[]cluster.Option) { c.disk = true }
}

// WithCoordinator passes options to the in-process coordinator.
func WithCoordinator(opts ...cluster.Option) Option {
	return func(_ *Cluster, o *[]cluster.Option) { *o = append(*o, opts...) }
}

// Coordinators replace the in-process coordinator.
type Coordinators interface {
	// Of returns the coordinator for the node with index i, each time that the node is opened. For
	// -1 it returns the coordinator of the Cluster itself. The Cluster closes its own one after the
	// nodes. The implementation closes the others.
	Of(i int) cluster.Coordinator
	// Kill ends what would die with the process of node i. Cluster.Kill calls it after the node was
	// cut off, and before the node is closed.
	Kill(i int)
}

// WithCoordinators replaces the in-process coordinator. open is called once, with the network and
// the options that were given to WithCoordinator.
func WithCoordinators(open func(*transport.Network, cluster.Options) Coordinators) Option {
	return func(c *Cluster, _ *[]cluster.Option) { c.open = open }
}

// shared is one coordinator for all nodes. It outlives each of them.
type shared struct{ c cluster.Coordinator }

func (s shared) Of(int) cluster.Coordinator { return s.c }
func (s shared) Kill(int)                   {}

// WithNetwork replaces the network, for instance by one with a seed.
func WithNetwork(n *transport.Network) Option {
	return func(c *Cluster, _ *[]cluster.Option) { c.Network = n }
}

// NewCluster opens n Unassigned nodes. They are closed when the test ends.
func NewCluster(t testing.TB, n int, opts ...Option) *Cluster {
	t.Helper()
	c, copts := configured(t, opts)
	if c.groups != 1 {
		t.Fatalf("kvtest.Split(%d) is an option of NewGroup; NewCluster makes no groups", c.groups)
	}
	c.openNodes(n, copts)
	return c
}

// configured returns a Cluster without nodes, and the options for its coordinator.
func configured(t testing.TB, opts []Option) (*Cluster, []cluster.Option) {
	c := &Cluster{t: t, groups: 1}
	var copts []cluster.Option
	for _, o := range opts {
		o(c, &copts)
	}
	return c, copts
}

// openNodes opens the network, the coordinator and n nodes.
func (c *Cluster) openNodes(n int, copts []cluster.Option) {
	c.t.Helper()
	if c.configureHost != nil {
		c.t.Fatal("kvtest.WithHostOptions is an option of NewHosts")
	}
	c.nodes = make([]*member, n)
	if c.Network == nil {
		c.Network = transport.NewNetwork()
	}
	if c.open != nil {
		c.coordinators = c.open(c.Network, cluster.OptionsOf(copts...))
	} else {
		c.coordinators = shared{cluster.NewMemory(copts...)}
	}
	c.Coordinator = c.coordinators.Of(-1)
	top := ""
	if c.disk {
		top = c.t.TempDir() // first: it must be removed after the nodes are closed
	}
	c.t.Cleanup(c.close)
	for i := range n {
		dir := ""
		if c.disk {
			dir = filepath.Join(top, ID(i))
		}
		c.start(i, dir)
	}
}

// ID returns the ID of the node with index i, from 0.
func ID(i int) string { return fmt.Sprintf("n%d", i+1) }

func (c *Cluster) start(i int, dir string) {
	c.t.Helper()
	m := &member{dir: dir, transport: c.Network.Node(cluster.NodeID(ID(i))),
		proxy: newCoordinatorProxy(c.coordinators.Of(i))}
	o := kv.Options{ID: ID(i), Transport: m.transport, Coordinator: m.proxy, Dir: dir}
	private.Of(&o).Hosted = c.groups > 1 // see Split
	if c.configure != nil {
		c.configure(i, &o)
	}
	ctx, cancel := c.Context()
	defer cancel()
	n, err := kv.Open(ctx, o)
	if err != nil {
		c.t.Fatalf("open %s: %v", ID(i), err)
	}
	m.node = n
	c.nodes[i] = m
}

// Context returns a context for calls that must not take long. It ends after a minute.
func (c *Cluster) Context() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), time.Minute)
}

// Node returns the node with index i, from 0. After Kill that is the dead node, until Restart.
func (c *Cluster) Node(i int) *kv.Node { return c.nodes[i].node }

// Len returns the number of nodes.
func (c *Cluster) Len() int { return len(c.nodes) }

// Kill ends a node as the death of its process would, as seen by all others: its connections break,
// its lease is not released, and no node is told.
func (c *Cluster) Kill(i int) {
	m := c.nodes[i]
	m.proxy.shut()
	c.Network.Kill(cluster.NodeID(ID(i)))
	c.coordinators.Kill(i)
	if m.dir != "" {
		left := m.dir + "-left"
		if err := dircopy.Copy(m.dir, left); err != nil {
			c.t.Fatalf("keep what the death of %s leaves: %v", ID(i), err)
		}
		m.dir = left
	}
	_ = m.node.Close()
	_ = m.transport.Close()
}

// Restart opens a node again under its ID, after Kill or Close. The node is empty if its data was
// in memory. With OnDisk it has what its directory holds. If the old node still counts as alive,
// Restart waits until it does not. After NewGroup, it also waits until the node is in sync again,
// in the group in which it began.
func (c *Cluster) Restart(i int) {
	c.t.Helper()
	old := c.nodes[i]
	_ = old.node.Close()
	_ = old.transport.Close()
	ctx, cancel := c.Context()
	defer cancel()
	if k, ok := c.Coordinator.(cluster.Keeper); ok && old.proxy.isShut() {
		select { // wait until the last heartbeat is old enough
		case <-time.After(k.Lease() * 11 / 10):
		case <-ctx.Done():
		}
	}
	c.start(i, old.dir)
	if c.groupSize > 0 {
		c.join(i)
	}
}

// SetQuorum makes the coordinator answer no node, or answer all again.
func (c *Cluster) SetQuorum(up bool) {
	for _, m := range c.nodes {
		m.proxy.cut(!up)
	}
}

// CutCoordinator cuts one node off from the coordinator, or connects it again.
func (c *Cluster) CutCoordinator(i int, cut bool) { c.nodes[i].proxy.cut(cut) }

// WaitState waits until a node is in a state, and returns its status. The test fails after a
// minute.
func (c *Cluster) WaitState(i int, want replica.State) kv.Status {
	c.t.Helper()
	return c.WaitStatus(i, want.String(), func(s kv.Status) bool { return s.State == want })
}

// WaitStatus waits until ok returns true for a node's status, and returns the status. The test
// fails after a minute. what names the wanted status in that failure.
func (c *Cluster) WaitStatus(i int, what string, ok func(kv.Status) bool) kv.Status {
	c.t.Helper()
	ctx, cancel := c.Context()
	defer cancel()
	if err := c.Node(i).Wait(ctx, ok); err != nil {
		c.t.Fatalf("%s did not become %s: %v; it is %+v", ID(i), what, err, c.Node(i).Status())
	}
	return c.Node(i).Status()
}

func (c *Cluster) close() {
	var wg sync.WaitGroup
	for _, m := range c.nodes {
		if m != nil {
			wg.Go(func() { _ = m.node.Close() })
		}
	}
	wg.Wait()
	_ = c.Coordinator.Close()
	for _, m := range c.nodes {
		if m != nil {
			_ = m.transport.Close()
		}
	}
}
