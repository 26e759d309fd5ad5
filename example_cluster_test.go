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
	"github.com/hessonite/kv/transport"
)

// group opens a primary and its replicas in this process, so that an example can tell them apart.
// A service gets its node from package kvhost.
func group(ctx context.Context, ids ...string) (nodes []*kv.Node, end func()) {
	coordinator, network := cluster.NewMemory(), transport.NewNetwork()
	for _, id := range ids {
		n, err := kv.Open(ctx, kv.Options{ID: id, Transport: network.Node(cluster.NodeID(id)),
			Coordinator: coordinator})
		if err == nil {
			nodes, err = append(nodes, n), n.Join(ctx, "orders")
		}
		if err != nil {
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
