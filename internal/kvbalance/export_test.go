//go:build heavy

package kvbalance

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// The tests with real nodes are in package kvbalance_test, because kvtest imports this package.

const LinkTimeout, IndexPause = linkTimeout, indexPause

var (
	HostName, CountHosts, SpreadOfThree = name, countHosts, spread
	Unevenness, BytesOf, Minimum        = unevenness, bytesOf, minimum
	IsNew, Says, Needed                 = isNew, says, needed
)

// runnerOf returns the runner of a host with one node.
func runnerOf(n *kv.Node) *runner {
	s := n.Status()
	return &runner{
		Options:  Options{ID: s.ID, Coordinator: n.Coordinator(), Logger: hclog.NewNullLogger()},
		failures: map[string]failure{}, rest: retryMax,
		nodes:  map[cluster.NodeID]*kv.Node{cluster.NodeID(s.ID): n},
		status: map[cluster.NodeID]kv.Status{cluster.NodeID(s.ID): s},
	}
}

// Take lets the host of a node take a step.
func Take(ctx context.Context, n *kv.Node, s Step) error {
	return runnerOf(n).take(ctx, n.View(), s)
}

// TakeOne lets the host of a node take the first step that it can. rest is the pause until its next
// round.
func TakeOne(
	ctx context.Context, n *kv.Node, v cluster.View, steps []Step,
) (taken bool, rest time.Duration, errs []error) {
	r := runnerOf(n)
	taken = r.takeOne(ctx, v, nil, steps)
	return taken, r.rest, r.errs
}
