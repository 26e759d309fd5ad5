// Package demo runs a recipe on three nodes in one process. A service has one node in each process:
// examples/threehosts shows how it is opened.
package demo

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/transport"
)

// Group has three nodes in memory, with automatic failover.
type Group struct {
	A, B    *kv.Node // replicas, until the primary is stopped
	primary *kv.Node
	network *transport.Network
}

// Run calls show with a new group, and closes the group afterwards.
func Run(show func(ctx context.Context, g *Group)) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	network := transport.NewNetwork()
	coordinator := cluster.NewMemory(cluster.WithAutoFailover(true))
	defer coordinator.Close()
	var nodes []*kv.Node
	for _, id := range []string{"primary", "a", "b"} {
		t := network.Node(cluster.NodeID(id))
		defer t.Close()
		n := Must(kv.Open(ctx, kv.Options{ID: id, Transport: t, Coordinator: coordinator}))
		defer n.Close()
		Check(n.Join(ctx, "main"))
		nodes = append(nodes, n)
	}
	show(ctx, &Group{primary: nodes[0], A: nodes[1], B: nodes[2], network: network})
}

// StopPrimary breaks the primary's connections and closes it, without a hand-over.
func (g *Group) StopPrimary() {
	g.network.Kill("primary")
	Check(g.primary.Close())
	fmt.Println("-- the primary is gone")
}

// Check ends the program if there is an error.
func Check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Must returns v, or ends the program if there is an error.
func Must[T any](v T, err error) T {
	Check(err)
	return v
}
