//go:build heavy

package node

import (
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/clock"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/storage/memory"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// nodePair is a primary with every slot, and another node, which may follow it.
type nodePair struct {
	*testing.T
	coordinator      cluster.Coordinator
	primary, replica *Node
}

// openPair opens two nodes with the timeouts that are the defaults of package kv. They are closed
// when the test's bubble ends.
func openPair(t *testing.T, first, second transport.Transport, opts ...cluster.Option) *nodePair {
	t.Helper()
	g := &nodePair{T: t,
		coordinator: cluster.NewMemory(append(opts, cluster.WithLease(10*time.Second))...)}
	t.Cleanup(func() { g.coordinator.Close() })
	open := func(id cluster.NodeID, tr transport.Transport) *Node {
		n, err := Open(t.Context(), config.Config{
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
	g.primary, g.replica = open("n1", first), open("n2", second)
	if _, err := g.primary.Operator.AssignSlots(t.Context(), cluster.AllSlots(), "",
		true); err != nil {
		t.Fatal(err)
	}
	return g
}

// follow makes the other node a replica in sync.
func (g *nodePair) follow() {
	g.Helper()
	if err := g.replica.Operator.Replicate(g.Context(), "n1", false); err != nil {
		g.Fatal(err)
	}
	// The driver shows a state before it counts the transition. Wait for both, behind an event
	// that it ignores.
	if err := g.replica.drv.do(g.Context(), replica.Event{Kind: replica.Opened}, nil); err != nil {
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
