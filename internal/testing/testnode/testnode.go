package testnode

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/forward"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/read"
	"github.com/hessonite/kv/internal/node/replog"
	"github.com/hessonite/kv/internal/node/request"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/txn"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/node/write"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// Node is an inner node, with what its parts share. After Bare, only the parts for requests are
// set.
type Node struct {
	*node.Node
	Config *config.Config
	State  *state.Shared
	Log    *replog.Log
	Tasks  *wait.Tasks
}

// Open opens a node. It is closed when the test ends.
func Open(t *testing.T, cfg config.Config) *Node {
	t.Helper()
	cfg.Logger = hclog.NewNullLogger()
	n, err := node.Open(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	env := n.Transactions.Env
	opened := &Node{n, env.Config, env.State, env.Log, env.Tasks}
	t.Cleanup(func() { opened.Close() })
	return opened
}

// Close closes a node that Open has returned.
func (n *Node) Close() error { return n.Operator.Close() }

// Assign gives slots to the node's group.
func (n *Node) Assign(ctx context.Context, slots cluster.SlotSet) error {
	_, err := n.Operator.AssignSlots(ctx, slots, "", true)
	return err
}

// Bare returns the parts for requests, without a node. They serve nothing. If c is nil, the view is
// empty, and no request waits for a primary.
func Bare(c cluster.Coordinator) *Node {
	cfg := &config.Config{ID: "n1", Coordinator: emptyCluster{}, Keeper: shortLease{},
		Clock: clock.New(), Logger: hclog.NewNullLogger(), Timing: config.Timing{Patience: 1}}
	if c != nil {
		cfg.Coordinator, cfg.Patience = c, 0
		cfg.Keeper, _ = c.(cluster.Keeper)
	}
	shared, tasks := state.New(cfg), wait.NewTasks()
	shared.Store(&state.Snapshot{Machine: replica.Machine{State: replica.Unassigned}})
	link := uplink.New(cfg, shared)
	holder := lease.New(lease.Env{Config: cfg, State: shared, Tasks: tasks})
	n := new(node.Node)
	n.Peers = forward.New(forward.Env{Config: cfg, State: shared, Lease: holder, Tasks: tasks})
	n.Writes = write.New(write.Env{Config: cfg, State: shared, Lease: holder, Link: link,
		Tasks: tasks, Peers: n.Peers})
	n.Reads = read.New(read.Env{Config: cfg, State: shared, Lease: holder, Link: link,
		Peers: n.Peers, Writes: n.Writes})
	n.Transactions = txn.New(txn.Env{Config: cfg, State: shared, Tasks: tasks, Peers: n.Peers})
	return &Node{Node: n, Config: cfg, State: shared, Tasks: tasks}
}

// emptyCluster is a coordinator whose view is empty.
type emptyCluster struct{ cluster.Coordinator }

func (emptyCluster) View() cluster.View { return cluster.View{} }

// shortLease is a keeper whose leases are over at once, so that nobody waits for one.
type shortLease struct{ cluster.Keeper }

func (shortLease) Lease() time.Duration { return time.Microsecond }

// Alone opens a standalone node, without slots.
func Alone(t *testing.T, e storage.Engine, c cluster.Coordinator, clk clock.Clock) *Node {
	t.Helper()
	return Open(t, config.Config{
		ID: "n1", Engine: e, Store: cluster.StoreID{1}, Incarnation: 1, Coordinator: c,
		Clock: clk, Standalone: true, LogBytes: 1 << 20,
		Timing: config.Timing{OpenTimeout: time.Second, ConnectTimeout: time.Second,
			RetryMin: time.Second, RetryMax: time.Second, ProposeTimeout: time.Second},
	})
}

// LonePrimary opens a primary that has taken one write, and returns it with its clock.
func LonePrimary(t *testing.T) (*Node, *clock.Skewed) {
	coordinator, c := cluster.NewMemory(), clock.NewSkewed(clock.New(), 1)
	t.Cleanup(func() { coordinator.Close() })
	n := Alone(t, memory.New(memory.Options{}), coordinator, c)
	if err := n.Assign(t.Context(), cluster.AllSlots()); err != nil {
		t.Fatal(err)
	}
	if _, err := n.Writes.Write(t.Context(), []request.Op{{Key: []byte("first")}},
		request.WriteOptions{}); err != nil {
		t.Fatal(err)
	}
	synctest.Wait() // no heartbeat is under way
	return n, c
}

// Pair is a primary with every slot, and another node, which may follow it.
type Pair struct {
	Coordinator      cluster.Coordinator
	Primary, Replica *Node
	t                *testing.T
}

// OpenPair opens two nodes with the time-outs that are the defaults of package kv.
func OpenPair(t *testing.T) *Pair {
	t.Helper()
	network := transport.NewNetwork()
	g := &Pair{t: t, Coordinator: cluster.NewMemory(cluster.WithLease(10 * time.Second))}
	t.Cleanup(func() { g.Coordinator.Close() })
	start := func(id cluster.NodeID) *Node {
		tr := network.Node(id)
		t.Cleanup(func() { tr.Close() })
		return Open(t, config.Config{
			ID: id, Transport: tr, Engine: memory.New(memory.Options{}),
			Store: cluster.NewStoreID(), Coordinator: g.Coordinator,
			Clock: clock.New(), LogBytes: 16 << 20,
			Timing: config.Timing{
				OpenTimeout: time.Second, ConnectTimeout: 3 * time.Second,
				StallTimeout: 10 * time.Second, InstallTimeout: time.Minute,
				LinkTimeout: 3 * time.Second, DrainTimeout: 10 * time.Second,
				SyncPatience: 30 * time.Second, LagTimeout: 5 * time.Second,
				RetryMin: 50 * time.Millisecond, RetryMax: 5 * time.Second,
				ProposeTimeout: time.Second,
			},
		})
	}
	g.Primary, g.Replica = start("n1"), start("n2")
	if err := g.Primary.Assign(t.Context(), cluster.AllSlots()); err != nil {
		t.Fatal(err)
	}
	return g
}

// Follow makes the other node a replica in sync.
func (g *Pair) Follow() {
	g.t.Helper()
	if err := g.Replica.Operator.Replicate(g.t.Context(), "n1", false); err != nil {
		g.t.Fatal(err)
	}
	for v := range g.Coordinator.Watch(g.t.Context()) {
		if group, _ := v.GroupOf("n2"); group.ID != (cluster.GroupID{}) {
			if m, _ := group.Member("n2"); m.InSync {
				return
			}
		}
	}
}

// WithPrimary runs f with a primary that has written once, and the end of its log.
func WithPrimary(t *testing.T, f func(t *testing.T, n *Node, at cluster.Version)) {
	synctest.Test(t, func(t *testing.T) {
		n := OpenPair(t).Primary
		at, err := n.Writes.Write(t.Context(), []request.Op{{Key: []byte("first")}},
			request.WriteOptions{})
		if err != nil {
			t.Fatal(err)
		}
		f(t, n, at)
	})
}

// Encoded returns what f encodes.
func Encoded(f func(*codec.Encoder)) []byte {
	var e codec.Encoder
	f(&e)
	return e.B
}
