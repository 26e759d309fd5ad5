package example_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/replica"
	"github.com/hessonite/kv/transport"
)

// A cluster without package kvhost: a primary that holds all slots, and its replica, in one
// process. Either node takes any request.
func Example() {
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
func Example_join() {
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

// A replica in sync takes over when an operator says so. The old primary follows it, and needs only
// the log.
func Example_failover() {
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
func Example_handOver() {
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
func Example_shutdown() {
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
func Example_reset() {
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
func Example_forget() {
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
func Example_releaseSlots() {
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
func Example_opError() {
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

// Observe reports every change of state, in order.
func Example_observe() {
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

// A node of a cluster serves restored data once it is assigned the slots with Adopt.
func Example_adopt() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	old, err := kv.Open(ctx, kv.Options{})
	if err != nil {
		log.Fatal(err)
	}
	if err := old.Set(ctx, []byte("ann"), []byte("7")); err != nil {
		log.Fatal(err)
	}
	var full bytes.Buffer
	if _, err := old.Backup(ctx, &full, kv.Version{}); err != nil {
		log.Fatal(err)
	}
	_ = old.Close()

	coordinator := cluster.NewMemory()
	defer coordinator.Close()
	n, err := kv.Open(ctx, kv.Options{ID: "n1", Transport: transport.NewNetwork().Node("n1"),
		Coordinator: coordinator})
	if err != nil {
		log.Fatal(err)
	}
	defer n.Close()
	result, err := kv.Restore(ctx, n, &full)
	if err != nil {
		log.Fatal(err)
	}
	// Without Adopt, the slots would begin empty.
	adopted, err := n.AssignSlots(ctx, result.Slots, kv.Adopt())
	if err != nil {
		log.Fatal(err)
	}
	value, err := n.Get(ctx, []byte("ann"))
	fmt.Printf("%d slots, ann: %s %v\n", adopted.Slots.Len(), value, err)
	// Output: 16384 slots, ann: 7 <nil>
}
