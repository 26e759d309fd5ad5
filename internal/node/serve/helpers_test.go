package serve

import (
	"context"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/codec"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/lease"
	"github.com/hessonite/kv/internal/node/state"
	"github.com/hessonite/kv/internal/node/uplink"
	"github.com/hessonite/kv/internal/storage"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/internal/wait"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// ControlPlane is what the tests need of the node around a Server.
type ControlPlane interface {
	Assign(context.Context, cluster.SlotSet) error
	ReleaseSlots(context.Context, cluster.SlotSet) error
	Replicate(context.Context, cluster.NodeID, bool) error
	Detach(context.Context) error
	Close() error
}

// OpenNode opens a whole node. open_test.go sets it.
var OpenNode func(context.Context, config.Config) (*Server, ControlPlane, error)

// testNode is a Server and its node.
type testNode struct {
	*Server
	ControlPlane
}

func (n *testNode) Close() error { return n.ControlPlane.Close() }

func open(ctx context.Context, cfg config.Config) (*testNode, error) {
	s, control, err := OpenNode(ctx, cfg)
	return &testNode{s, control}, err
}

// bareNode returns a Server without a node. It serves nothing.
func bareNode() *testNode {
	cfg := &config.Config{ID: "n1", Coordinator: emptyCluster{}, Keeper: shortLease{},
		Clock: clock.New(), Logger: hclog.NewNullLogger(), Timing: config.Timing{Patience: 1}}
	shared, tasks := state.New(cfg), wait.NewTasks()
	shared.Store(&state.Snapshot{Machine: replica.Machine{State: replica.Unassigned}})
	return &testNode{Server: New(Env{
		Config: cfg, State: shared, Tasks: tasks, Link: uplink.New(cfg, shared),
		Lease: lease.New(lease.Env{Config: cfg, State: shared, Tasks: tasks}),
	})}
}

// emptyCluster is a coordinator whose view is empty.
type emptyCluster struct{ cluster.Coordinator }

func (emptyCluster) View() cluster.View { return cluster.View{} }

// shortLease is a keeper whose leases are over at once, so that nobody waits for one.
type shortLease struct{ cluster.Keeper }

func (shortLease) Lease() time.Duration { return time.Microsecond }

// on gives a bare node a coordinator, and the default time for which requests wait.
func (n *testNode) on(c cluster.Coordinator) *testNode {
	n.coord, n.cfg.Coordinator, n.cfg.Patience = c, c, 0
	n.cfg.Keeper, _ = c.(cluster.Keeper)
	return n
}

// openAlone opens a standalone node, without slots.
func openAlone(t *testing.T, e storage.Engine, c cluster.Coordinator, clk clock.Clock) *testNode {
	t.Helper()
	n, err := open(t.Context(), config.Config{
		ID: "n1", Engine: e, Store: cluster.StoreID{1}, Incarnation: 1, Coordinator: c,
		Logger: hclog.NewNullLogger(),
		Clock:  clk, Standalone: true, LogBytes: 1 << 20,
		Timing: config.Timing{OpenTimeout: time.Second, ConnectTimeout: time.Second,
			RetryMin: time.Second, RetryMax: time.Second, ProposeTimeout: time.Second},
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// nodePair is a primary with every slot, and another node, which may follow it.
type nodePair struct {
	*testing.T
	coordinator      cluster.Coordinator
	primary, replica *testNode
}

// openPair opens two nodes with the time-outs that are the defaults of package kv. They are closed
// when the test's bubble ends.
func openPair(t *testing.T, first, second transport.Transport, opts ...cluster.Option) *nodePair {
	t.Helper()
	opts = append(opts, cluster.WithLease(10*time.Second))
	g := &nodePair{T: t, coordinator: cluster.NewMemory(opts...)}
	t.Cleanup(func() { g.coordinator.Close() })
	start := func(id cluster.NodeID, tr transport.Transport) *testNode {
		n, err := open(t.Context(), config.Config{
			ID: id, Transport: tr, Engine: memory.New(memory.Options{}),
			Store: cluster.NewStoreID(), Coordinator: g.coordinator,
			Logger: hclog.NewNullLogger(), Clock: clock.New(), LogBytes: 16 << 20,
			Timing: config.Timing{
				OpenTimeout: time.Second, ConnectTimeout: 3 * time.Second,
				StallTimeout: 10 * time.Second, InstallTimeout: time.Minute,
				LinkTimeout: 3 * time.Second, DrainTimeout: 10 * time.Second,
				SyncPatience: 30 * time.Second, LagTimeout: 5 * time.Second,
				RetryMin: 50 * time.Millisecond, RetryMax: 5 * time.Second,
				ProposeTimeout: time.Second,
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			n.Close()
			tr.Close()
		})
		return n
	}
	g.primary, g.replica = start("n1", first), start("n2", second)
	if err := g.primary.Assign(t.Context(), cluster.AllSlots()); err != nil {
		t.Fatal(err)
	}
	return g
}

// follow makes the other node a replica in sync.
func (g *nodePair) follow() {
	g.Helper()
	if err := g.replica.Replicate(g.Context(), "n1", false); err != nil {
		g.Fatal(err)
	}
	for v := range g.coordinator.Watch(g.Context()) {
		if group, _ := v.GroupOf("n2"); group.ID != (cluster.GroupID{}) {
			if m, _ := group.Member("n2"); m.InSync {
				return
			}
		}
	}
}

func encoded(f func(*codec.Encoder)) []byte {
	var e codec.Encoder
	f(&e)
	return e.B
}
