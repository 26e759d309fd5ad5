package testcluster

import (
	"context"
	"errors"
	"flag"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	kv "github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

var (
	onDisk = flag.Bool("disk", false, "run the tests that do not depend on the engine with nodes on disk")
	onRaft = flag.Bool("raft", false, "run the tests that do not depend on the coordinator with one on Raft")
)

// New is kvtest.NewCluster with the engine and the coordinator that the flags select.
func New(t testing.TB, n int, opts ...kvtest.Option) *kvtest.Cluster {
	t.Helper()
	return kvtest.NewCluster(t, n, withFlags(t, opts)...)
}

// NewGroup is the same for kvtest.NewGroup. It also waits until voters have raised the level.
func NewGroup(t testing.TB, n int, opts ...kvtest.Option) *kvtest.Cluster {
	t.Helper()
	c := kvtest.NewGroup(t, n, withFlags(t, opts)...)
	each(c, func(i int, _ kv.Status) bool { return c.Node(i).View().Level == cluster.MaxLevel })
	return c
}

func withFlags(t testing.TB, opts []kvtest.Option) []kvtest.Option {
	if *onDisk {
		opts = append(opts, kvtest.OnDisk())
	}
	if *onRaft {
		opts = append(opts, kvtest.WithCoordinators(
			func(network *transport.Network, o cluster.Options) kvtest.Coordinators {
				return newVoters(t, network, o)
			}))
	}
	return opts
}

// Bubble runs a test in virtual time.
func Bubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, f)
}

// Within returns a context that ends after d, or when the test ends.
func Within(t testing.TB, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// Must ends the test if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Primary makes the node with that index the primary of all slots.
func Primary(t testing.TB, c *kvtest.Cluster, i int) *kv.Node {
	t.Helper()
	_, err := c.Node(i).AssignSlots(Within(t, time.Minute), cluster.AllSlots())
	Must(t, err)
	return c.Node(i)
}

// Follow makes the node with that index an in-sync replica of another one.
func Follow(t testing.TB, c *kvtest.Cluster, i, of int) *kv.Node {
	t.Helper()
	Must(t, c.Node(i).Replicate(Within(t, time.Minute), kvtest.ID(of)))
	InSync(t, c, i)
	return c.Node(i)
}

// InStep waits until a replica is Following and has everything that the primary has.
func InStep(t testing.TB, p, r *kv.Node) {
	t.Helper()
	err := r.Wait(Within(t, time.Minute), func(s kv.Status) bool {
		return s.State == replica.Following && s.LSN == p.Status().LSN
	})
	if err != nil {
		t.Fatalf("the replica has not caught up: %v; %+v", err, r.Status())
	}
}

// InSync waits until the view lists the node with that index in the in-sync set, and the primary
// counts it among those that its writes wait for. An AckLocal write may still be on its way there:
// InStep waits for that.
func InSync(t testing.TB, c *kvtest.Cluster, i int) {
	t.Helper()
	ctx := Within(t, time.Minute)
	for v := range c.Coordinator.Watch(ctx) {
		if g, ok := v.GroupOf(cluster.NodeID(kvtest.ID(i))); ok {
			if m, ok := g.Member(cluster.NodeID(kvtest.ID(i))); ok && m.InSync {
				heard(c, v.Version)
				counted(c, i)
				return
			}
		}
	}
	t.Fatalf("%s is not in sync: %v", kvtest.ID(i), c.Coordinator.View())
}

// counted waits until the primary, if there is one, counts the node with that index among those
// that its writes wait for.
func counted(c *kvtest.Cluster, i int) {
	each(c, func(j int, s kv.Status) bool {
		return j == i || s.State != replica.Primary || s.Group != c.Node(i).Status().Group ||
			slices.ContainsFunc(s.Replicas, func(r kv.ReplicaStatus) bool {
				return r.ID == kvtest.ID(i) && r.InSync
			})
	})
}

// heard waits until every node that runs and reaches its coordinator has received a version of the
// view. A coordinator on Raft informs the nodes one after the other.
func heard(c *kvtest.Cluster, version uint64) {
	if *onRaft {
		each(c, func(_ int, s kv.Status) bool { return s.View >= version })
	}
}

// each waits until the status of each node is as wanted, but at most a second for each: some nodes
// may be dead.
func each(c *kvtest.Cluster, ok func(i int, s kv.Status) bool) {
	for i := range c.Len() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		_ = c.Node(i).Wait(ctx, func(s kv.Status) bool { return ok(i, s) })
		cancel()
	}
}

// Settle waits until every node has the current view.
func Settle(t testing.TB, c *kvtest.Cluster) {
	t.Helper()
	for i := range c.Len() {
		Must(t, c.Node(i).Wait(Within(t, time.Minute), func(s kv.Status) bool {
			return s.View == c.Coordinator.View().Version
		}))
	}
	synctest.Wait()
}

// Healing repeats an operator's command for as long as its error says that the cause will pass.
func Healing(do func() error) error {
	for {
		err := do()
		var op *kv.OpError
		if !errors.As(err, &op) || !op.Heals {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
}
