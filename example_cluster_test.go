package kv_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"testing"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/kvtest"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// Two nodes in one process: a primary that holds all slots, and its replica. Either node takes any
// request.
func Example_cluster() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	coordinator := cluster.NewMemory()
	defer coordinator.Close()
	network := transport.NewNetwork()

	var nodes []*kv.Node
	for _, id := range []string{"n1", "n2"} {
		t := network.Node(cluster.NodeID(id))
		defer t.Close()
		n, err := kv.Open(ctx, kv.Options{ID: id, Transport: t, Coordinator: coordinator})
		if err != nil {
			log.Fatal(err)
		}
		defer n.Close()
		nodes = append(nodes, n)
	}
	n1, n2 := nodes[0], nodes[1]

	if _, err := n1.AssignSlots(ctx, cluster.AllSlots()); err != nil { // n1 becomes the primary
		log.Fatal(err)
	}
	if err := n2.Replicate(ctx, "n1"); err != nil { // returns when n2 is in sync
		log.Fatal(err)
	}

	if err := n2.Set(ctx, []byte("k"), []byte("v")); err != nil { // forwarded to n1
		log.Fatal(err)
	}
	value, err := n1.Get(ctx, []byte("k"))
	fmt.Printf("%s %v\n", value, err)
	fmt.Println(n1.Status().State, n2.Status().State)
	// Output:
	// v <nil>
	// Primary Following
}

// member opens a node that belongs to no group yet.
func member(ctx context.Context, id string, network *transport.Network, c cluster.Coordinator) *kv.Node {
	n, err := kv.Open(ctx, kv.Options{ID: id, Transport: network.Node(cluster.NodeID(id)), Coordinator: c})
	if err != nil {
		log.Fatal(err)
	}
	return n
}

// group opens nodes that join one group. The first one leads it.
func group(ctx context.Context, ids ...string) (nodes []*kv.Node, end func()) {
	coordinator := cluster.NewMemory()
	network := transport.NewNetwork()
	for _, id := range ids {
		n := member(ctx, id, network, coordinator)
		nodes = append(nodes, n)
		if err := n.Join(ctx, "orders"); err != nil { // nil: it leads, or is in sync
			log.Fatal(err)
		}
	}
	return nodes, func() {
		for _, n := range nodes {
			_ = n.Close()
		}
		_ = coordinator.Close()
	}
}

// All nodes make the same call, at every start.
func ExampleNode_Join() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, end := group(ctx, "n1", "n2", "n3")
	defer end()
	for _, n := range nodes {
		fmt.Println(n.Status().State, n.Join(ctx, "orders"))
	}
	// Output:
	// Primary <nil>
	// Following <nil>
	// Following <nil>
}

// What each kind of read promises, and which node answers it.
func ExampleNode_Get() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, end := group(ctx, "n1", "n2")
	defer end()
	n2 := nodes[1]
	key := []byte("k")

	var v kv.Version
	if err := n2.Set(ctx, key, []byte("v"), kv.WriteVersion(&v)); err != nil {
		log.Fatal(err)
	}
	value, err := n2.Get(ctx, key) // the primary, n1
	fmt.Printf("%s %v\n", value, err)
	value, err = n2.Get(ctx, key, kv.Linearizable()) // n1, nothing that a failover could drop
	fmt.Printf("%s %v\n", value, err)
	value, err = n2.Get(ctx, key, kv.AtLeast(v)) // n2 itself, once it has that write
	fmt.Printf("%s %v\n", value, err)
	value, err = n2.Get(ctx, key, kv.Stale(time.Second)) // n2 itself, at most a second old
	fmt.Printf("%s %v\n", value, err)
	// Output:
	// v <nil>
	// v <nil>
	// v <nil>
	// v <nil>
}

// A version can be stored or sent to a client as text.
func ExampleAtLeast() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, end := group(ctx, "n1", "n2")
	defer end()
	n1, n2 := nodes[0], nodes[1]

	var v kv.Version
	if err := n1.Set(ctx, []byte("k"), []byte("v"), kv.WriteVersion(&v)); err != nil {
		log.Fatal(err)
	}
	cookie := v.String() // goes to a client, and comes back with its next request

	v, err := cluster.ParseVersion(cookie)
	if err != nil {
		log.Fatal(err)
	}
	value, err := n2.Get(ctx, []byte("k"), kv.AtLeast(v)) // waits until n2 has it
	fmt.Printf("%s %v\n", value, err)
	// Output: v <nil>
}

// A write that need not survive a failover does not wait for replicas.
func ExampleAckLocal() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, end := group(ctx, "n1", "n2")
	defer end()
	n := nodes[0]

	err := n.Set(ctx, []byte("hits"), []byte("1"), kv.AckLocal())
	fmt.Println(err)
	// Output: <nil>
}

// With LocalOnly a node forwards nothing: the error names the node to ask.
func ExampleMovedError() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, end := group(ctx, "n1", "n2")
	defer end()

	err := nodes[1].Set(ctx, []byte("k"), []byte("v"), kv.LocalOnly())
	var moved *kv.MovedError
	if errors.As(err, &moved) {
		fmt.Println(moved.Slot, moved.NodeID, moved.Addr)
	}
	// Output: 7629 n1 mem://n1
}

// A replica in sync takes over when an operator says so. The old primary follows it, and needs only
// the log.
func ExampleNode_Failover() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	coordinator := cluster.NewMemory(cluster.WithLease(100 * time.Millisecond))
	defer coordinator.Close()
	network := transport.NewNetwork()
	n1, n2 := member(ctx, "n1", network, coordinator), member(ctx, "n2", network, coordinator)
	defer n1.Close()
	defer n2.Close()
	if _, err := n1.AssignSlots(ctx, cluster.AllSlots()); err != nil {
		log.Fatal(err)
	}
	if err := n2.Replicate(ctx, "n1"); err != nil {
		log.Fatal(err)
	}
	// n2 follows. A moment later n1 counts it as in sync.
	_ = n1.Wait(ctx, func(s kv.Status) bool { return len(s.Replicas) == 1 && s.Replicas[0].InSync })
	_ = n1.Set(ctx, []byte("k"), []byte("v"))

	result, err := n2.Failover(ctx, kv.FailoverOptions{})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("primary:", result.Primary, "epoch:", result.Epoch, "lost:", result.Lost)
	value, err := n2.Get(ctx, []byte("k"), kv.Linearizable())
	fmt.Printf("%s %v\n", value, err)
	// Output:
	// primary: n2 epoch: 2 lost: false
	// v <nil>
}

// The primary makes its replica the primary, and follows it.
func ExampleNode_HandOver() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, end := group(ctx, "n1", "n2")
	defer end()
	n1, n2 := nodes[0], nodes[1]

	err := n1.HandOver(ctx, "n2") // with "" n1 chooses
	fmt.Println(err, n1.Status().Role)
	fmt.Println(n1.Set(ctx, []byte("k"), []byte("v")), n2.Status().State) // forwarded to n2
	// Output:
	// <nil> replica
	// <nil> Primary
}

// A handler of SIGTERM calls Shutdown. When it returns, another node leads and this one is closed.
func ExampleNode_Shutdown() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, end := group(ctx, "n1", "n2")
	defer end()
	n1, n2 := nodes[0], nodes[1]

	err := n1.Shutdown(ctx)
	fmt.Println(err, n1.Status().State)
	fmt.Println(n2.Set(ctx, []byte("k"), []byte("v")), n2.Status().State)
	// Output:
	// <nil> Closed
	// <nil> Primary
}

// A detached replica keeps its data but does not serve it. A reset deletes it.
func ExampleNode_Reset() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, end := group(ctx, "n1", "n2")
	defer end()
	n2 := nodes[1]
	if err := n2.Set(ctx, []byte("k"), []byte("v")); err != nil {
		log.Fatal(err)
	}

	if err := n2.Detach(ctx); err != nil {
		log.Fatal(err)
	}
	value, err := n2.Get(ctx, []byte("k"), kv.EarlierData())
	fmt.Printf("%v: %s %v\n", n2.Status().State, value, err)

	before := n2.Status().StoreID
	if err := n2.Reset(ctx); err != nil {
		log.Fatal(err)
	}
	fmt.Println(n2.Status().Keys, n2.Status().StoreID == before)
	// Output:
	// Unassigned: v <nil>
	// 0 false
}

// Any other node can remove one that is gone for good.
func ExampleNode_Forget() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, end := group(ctx, "n1", "n2", "n3")
	defer end()
	n1, n3 := nodes[0], nodes[2]

	fmt.Println(errors.Is(n1.Forget(ctx, "n3"), cluster.ErrAlive))
	_ = n3.Close()
	fmt.Println(n1.Forget(ctx, "n3"), n1.View().NodeIDs())
	// Output:
	// true
	// <nil> [n1 n2]
}

// A primary releases slots, and another node takes them.
func ExampleNode_ReleaseSlots() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	coordinator := cluster.NewMemory()
	defer coordinator.Close()
	network := transport.NewNetwork()
	n1, n2 := member(ctx, "n1", network, coordinator), member(ctx, "n2", network, coordinator)
	defer n1.Close()
	defer n2.Close()

	if _, err := n1.AssignSlots(ctx, cluster.AllSlots()); err != nil {
		log.Fatal(err)
	}
	upper := cluster.Slots(8192, 16383)
	if err := n1.ReleaseSlots(ctx, upper); err != nil {
		log.Fatal(err)
	}
	if _, err := n2.AssignSlots(ctx, upper); err != nil { // they begin empty on n2
		log.Fatal(err)
	}
	fmt.Println(n1.Status().Slots, n2.Status().Slots)
	// Output: 8192 8192
}

// A failed command says why it failed, what to do, and whether the cause passes by itself.
func ExampleOpError() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, end := group(ctx, "n1", "n2")
	defer end()

	_, err := nodes[1].AssignSlots(ctx, cluster.AllSlots())
	var op *kv.OpError
	if errors.As(err, &op) {
		fmt.Println(op.Op, "|", op.Err, "|", op.Hint, "|", op.Heals)
	}
	// Output: assign slots | invalid argument: this node follows a primary (it is Following) | Detach it first, or let it take over by Failover | false
}

// Wait is for scripts and tests. Here it waits until the primary counts its replica as in sync.
func ExampleNode_Wait() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	nodes, end := group(ctx, "n1", "n2")
	defer end()
	n1 := nodes[0]

	err := n1.Wait(ctx, func(s kv.Status) bool { return len(s.Replicas) == 1 && s.Replicas[0].InSync })
	fmt.Println(err)
	r := n1.Status().Replicas[0]
	fmt.Println(r.ID, r.Linked, r.Lag)
	// Output:
	// <nil>
	// n2 true 0
}

// Observe reports every change of state, in order.
func ExampleNode_Observe() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	coordinator := cluster.NewMemory()
	defer coordinator.Close()
	network := transport.NewNetwork()
	n1, n2 := member(ctx, "n1", network, coordinator), member(ctx, "n2", network, coordinator)
	defer n1.Close()
	defer n2.Close()
	if _, err := n1.AssignSlots(ctx, cluster.AllSlots()); err != nil {
		log.Fatal(err)
	}
	if err := errors.Join(n1.Ready(ctx), n2.Ready(ctx)); err != nil {
		log.Fatal(err)
	}

	states := make(chan string, 100)
	stop := n2.Observe(func(t replica.Transition) {
		if t.From.State != t.To.State && t.From.State != replica.Opening {
			states <- fmt.Sprintf("%v to %v by %v", t.From.State, t.To.State, t.Event.Kind)
		}
	})
	defer stop()
	if err := n2.Replicate(ctx, "n1"); err != nil {
		log.Fatal(err)
	}
	fmt.Println(<-states)
	fmt.Println(<-states)
	// Output:
	// Unassigned to Joining by Follow
	// Joining to Following by Installed
}

// A test of a service. In a bubble of testing/synctest, it does not wait for the lease to end.
func TestFailover(t *testing.T) {
	kvtest.Bubble(t, func(t *testing.T) {
		c, ctx, key := kvtest.NewHosts(t, 3), t.Context(), []byte("k")
		if err := c.Node(0).Set(ctx, key, []byte("v")); err != nil {
			t.Fatal(err)
		}

		primary := c.Primary(key)
		c.Kill(primary) // like kill -9: the host hands nothing over

		value, err := c.Node((primary+1)%3).Get(ctx, key) // waits for the new primary
		if err != nil || string(value) != "v" {
			t.Fatalf("after the failover: %q, %v", value, err)
		}
	})
}
