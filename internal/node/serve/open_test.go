package serve_test

import (
	"context"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/serve"
)

// Package node imports package serve, so only an external test file can open a whole node.
func init() {
	serve.OpenNode = func(
		ctx context.Context, cfg config.Config,
	) (*serve.Server, serve.ControlPlane, error) {
		n, err := node.Open(ctx, cfg)
		if err != nil {
			return nil, nil, err
		}
		return n.Requests, controlPlane{n.Operator, n}, nil
	}
}

// commands are the methods of a node's operator that need no adapter.
type commands interface {
	ReleaseSlots(context.Context, cluster.SlotSet) error
	Replicate(context.Context, cluster.NodeID, bool) error
	Detach(context.Context) error
	Close() error
}

type controlPlane struct {
	commands
	node *node.Node
}

func (c controlPlane) Assign(ctx context.Context, slots cluster.SlotSet) error {
	_, err := c.node.Operator.AssignSlots(ctx, slots, "", true)
	return err
}
