//go:build heavy

package scenario

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/cluster/consensus"
	"github.com/hessonite/kv/internal/testing/testkit"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// raftCluster is a cluster as it is deployed: each node has a voter of its own, on the same
// network.
type raftCluster struct {
	t       *testing.T
	network *transport.Network
	peers   []consensus.Peer
	dir     string // "": in memory
	auto    bool
	set     []func(i int, o *kv.Options)
	logger  func(i int) hclog.Logger // nil: silent
	ends    []transport.Transport
	voters  []*consensus.Coordinator
	nodes   []*kv.Node
}

func newRaftCluster(t *testing.T, n int, dir string, auto bool, set ...func(i int, o *kv.Options)) *raftCluster {
	t.Helper()
	c := &raftCluster{t: t, dir: dir, auto: auto, set: set}
	c.start(n)
	return c
}

func (c *raftCluster) start(n int) {
	c.t.Helper()
	c.network, c.voters, c.nodes = transport.NewNetwork(), make([]*consensus.Coordinator, n), make([]*kv.Node, n)
	for i := range n {
		id := fmt.Sprint("n", i+1)
		c.ends = append(c.ends, c.network.Node(cluster.NodeID(id)))
		c.peers = append(c.peers, consensus.Peer{ID: id, Addr: c.ends[i].Addr()})
	}
	c.t.Cleanup(c.close)
	for i := range n {
		c.open(i)
	}
}

func (c *raftCluster) open(i int) {
	c.t.Helper()
	id := c.peers[i].ID
	co := consensus.Options{ID: id, Transport: c.ends[i], Peers: c.peers, Timing: consensus.ForLAN(), Volatile: c.dir == "",
		ManualFailover: !c.auto}
	no := kv.Options{ID: id, Transport: c.ends[i]}
	if c.logger != nil {
		co.Logger, no.Logger = c.logger(i), c.logger(i)
		co.Returning = true // as in the guide; otherwise the first start logs a warning
	}
	if c.dir != "" {
		co.Dir, no.Dir = filepath.Join(c.dir, id, "raft"), filepath.Join(c.dir, id, "data")
		no.Sync = kv.SyncNever
	}
	v, err := consensus.Open(within(c.t, time.Minute), co)
	must(c.t, err)
	no.Coordinator = v
	for _, set := range c.set {
		set(i, &no)
	}
	n, err := kv.Open(within(c.t, time.Minute), no)
	must(c.t, err)
	c.voters[i], c.nodes[i] = v, n
}

func (c *raftCluster) shut(i int) {
	if c.nodes[i] == nil {
		return
	}
	if err := c.nodes[i].Close(); err != nil {
		c.t.Errorf("close node %d: %v", i, err)
	}
	if err := c.voters[i].Close(); err != nil {
		c.t.Errorf("close voter %d: %v", i, err)
	}
	c.nodes[i], c.voters[i] = nil, nil
}

// kill ends a node and its voter as the death of their process would.
func (c *raftCluster) kill(i int) {
	c.network.Kill(c.id(i))
	c.shut(i)
	if err := c.ends[i].Close(); err != nil {
		c.t.Errorf("close the transport of node %d: %v", i, err)
	}
}

// revive starts a killed node and its voter again.
func (c *raftCluster) revive(i int) {
	c.t.Helper()
	c.ends[i] = c.network.Node(c.id(i))
	c.open(i)
}

func (c *raftCluster) id(i int) cluster.NodeID { return cluster.NodeID(c.peers[i].ID) }

// decides returns the index of the voter that leads, once another voter knows it too.
func (c *raftCluster) decides() int {
	c.t.Helper()
	ctx := within(c.t, time.Minute)
	for ctx.Err() == nil {
		for i, v := range c.voters {
			for j, w := range c.voters {
				if i != j && v != nil && w != nil && v.Status().State == "Leader" && w.Status().Leader == c.peers[i].ID {
					return i
				}
			}
		}
		time.Sleep(10 * time.Millisecond)
	}
	c.t.Fatal("no voter leads")
	return -1
}

// beside makes the node whose voter leads the primary, and returns its index.
func (c *raftCluster) beside() int {
	c.t.Helper()
	ctx := within(c.t, time.Minute)
	to := c.decides()
	if from := c.leads(); from != to {
		must(c.t, healing(func() error { return c.nodes[from].HandOver(ctx, c.peers[to].ID) }))
		must(c.t, c.nodes[to].Wait(ctx, func(s kv.Status) bool { return s.State == replica.Primary }))
	}
	c.inSync(len(c.nodes))
	if now := c.decides(); now != to {
		c.t.Fatalf("voter %d leads after %d", now, to)
	}
	return to
}

func (c *raftCluster) close() {
	for i := range c.nodes {
		c.shut(i)
	}
	for _, t := range c.ends {
		_ = t.Close()
	}
}

// joined makes all nodes join one group, and returns the index of the primary.
func (c *raftCluster) joined() int {
	c.t.Helper()
	errs := make(chan error, len(c.nodes))
	for _, n := range c.nodes {
		go func() { errs <- n.Join(within(c.t, time.Minute), "orders") }()
	}
	for range c.nodes {
		must(c.t, <-errs)
	}
	c.inSync(len(c.nodes))
	for i, v := range c.voters {
		for until := time.Now().Add(time.Minute); !v.Status().Votes; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(until) {
				c.t.Fatalf("voter %d has no vote: %v", i, v.Status())
			}
		}
	}
	// The voters raise the feature level soon after they start, and no test expects that view.
	for _, n := range c.nodes {
		must(c.t, n.Wait(within(c.t, time.Minute),
			func(kv.Status) bool { return n.View().Level == cluster.MaxLevel }))
	}
	return c.leads()
}

func (c *raftCluster) inSync(members int) {
	c.t.Helper()
	for _, n := range c.nodes {
		if n == nil {
			continue
		}
		must(c.t, n.Wait(within(c.t, time.Minute), func(kv.Status) bool {
			g, ok := n.View().GroupNamed("orders")
			return ok && len(g.InSync()) == members
		}))
	}
}

// leads returns the index of the primary, or -1.
func (c *raftCluster) leads() int {
	for i, n := range c.nodes {
		if n != nil && n.Status().State == replica.Primary {
			return i
		}
	}
	return -1
}

// Slots can be assigned, and a primary followed, as soon as the nodes are open. The voters need no
// leader yet: the calls wait for what has to come first.
func TestRaftAssignAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newRaftCluster(t, 3, "", true)
		_, err := c.nodes[0].AssignSlots(within(t, time.Minute), cluster.AllSlots())
		must(t, err)
		must(t, c.nodes[1].Replicate(within(t, time.Minute), "n1"))
	})
}

// All hosts are stopped, and then started one after the other, with a long time in between. The
// first one knows nothing of the cluster until a second one is there. It waits, and does not take
// its data for that of somebody else.
func TestRaftHostsComeBackSlowly(t *testing.T) {
	testkit.Slow(t)
	bubble(t, func(t *testing.T) {
		c := newRaftCluster(t, 3, t.TempDir(), true)
		c.joined()
		fill(t, c.nodes[0], "a", 10, 10)
		for i := range 3 {
			c.shut(i)
		}
		joined := make(chan error, 3)
		for i := range 3 {
			c.open(i)
			go func() { joined <- c.nodes[i].Join(within(t, time.Hour), "orders") }()
			time.Sleep(time.Minute)
		}
		for range 3 {
			must(t, <-joined)
		}
		c.inSync(3)
		if v, err := c.nodes[2].Get(within(t, time.Minute), key("a", 9), kv.Linearizable()); err != nil {
			t.Errorf("a read after the restart: %q, %v", v, err)
		}
	})
}

// The primary's process is killed. Another node takes over by itself, with every acknowledged
// write.
func TestRaftFailover(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, disk := range []bool{false, true} {
		t.Run(fmt.Sprintf("disk %v", disk), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				dir := ""
				if disk {
					dir = t.TempDir()
				}
				c := newRaftCluster(t, 3, dir, true)
				lead := c.joined()
				ctx := within(t, time.Hour)
				for round := range 3 {
					fill(t, c.nodes[(lead+1)%3], fmt.Sprint("r", round), 50, 20)
					c.kill(lead)
					must(t, c.nodes[(lead+1)%3].Wait(ctx, func(kv.Status) bool {
						g, ok := c.nodes[(lead+1)%3].View().GroupNamed("orders")
						return ok && g.Primary.Node != c.id(lead)
					}))
					client := c.nodes[(lead+1)%3]
					for r := range round + 1 {
						for i := range 50 {
							if _, err := client.Get(ctx, key(fmt.Sprint("r", r), i), kv.Linearizable()); err != nil {
								t.Fatalf("round %d: %s: %v", round, key(fmt.Sprint("r", r), i), err)
							}
						}
					}
					time.Sleep(5 * time.Second)
					c.revive(lead)
					must(t, c.nodes[lead].Join(ctx, "orders"))
					c.inSync(3)
					lead = c.leads()
				}
			})
		})
	}
}

// Voters decide a planned hand-over and a shutdown. Clients see no error, and nothing is lost.
func TestRaftHandOver(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := newRaftCluster(t, 3, "", true)
		lead := c.joined()
		ctx := within(t, time.Hour)
		w := startWriters(t, c.nodes...)
		for range 4 {
			time.Sleep(300 * time.Millisecond)
			to := (lead + 1) % 3
			must(t, c.nodes[lead].HandOver(ctx, c.peers[to].ID))
			must(t, c.nodes[to].Wait(ctx, func(s kv.Status) bool { return s.State == replica.Primary }))
			c.inSync(3)
			lead = to
		}
		w.end(t, c.nodes[lead])
		w = startWriters(t, c.nodes[(lead+1)%3])
		time.Sleep(300 * time.Millisecond)
		must(t, c.nodes[lead].Shutdown(ctx))
		time.Sleep(300 * time.Millisecond)
		w.end(t, c.nodes[(lead+1)%3])
	})
}
