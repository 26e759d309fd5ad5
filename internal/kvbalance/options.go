package kvbalance

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/hessonite/kv"
	"github.com/hessonite/kv/cluster"
)

// Local is the host that Run works for. Its methods must be safe for concurrent use.
type Local interface {
	// Nodes returns the open nodes. The first node of the host is always among them, and so is each
	// one that has data on the disk.
	Nodes() []*kv.Node
	// Open returns the node with that ID, and opens it if need be. ctx bounds only the call.
	Open(ctx context.Context, id cluster.NodeID) (*kv.Node, error)
	// Retire closes a node and removes its files. It is never called for the first node.
	Retire(ctx context.Context, id cluster.NodeID) error
	// Ask returns a fresh result of Measure from a host, which may be this one. A host that has
	// begun to close must not answer.
	Ask(ctx context.Context, host string) (Report, error)
}

// Options configure Run.
type Options struct {
	ID   string // of this host; required
	Zone string
	// PrimaryZone is the zone in which primaries should be, or "". A host of that zone is entered
	// as cluster.HostInfo.Preferred.
	PrimaryZone string
	Coordinator cluster.Coordinator // required
	// Peers are the IDs of the hosts that found the cluster, the same on every host.
	Peers []string
	Name  string // of the first group; required
	// Placement is what a peer gives a cluster that has none yet. Copies is required. It is
	// raised if a group has more copies already.
	Placement cluster.Placement
	// GoneAfter is how long a host may be away before its copies are made anew. Default: 10
	// minutes.
	GoneAfter time.Duration
	Logger    hclog.Logger
	// Observe, if set, is called after each round with the plan for the whole cluster, and with the
	// errors of this host's steps. It must not block, nor change the steps.
	Observe func(steps []Step, err error)
}

func (o Options) check(l Local) error {
	if l == nil || o.Coordinator == nil || o.Name == "" || o.GoneAfter < 0 {
		return fmt.Errorf("%w: Run needs a host, a coordinator, a name, and no negative GoneAfter",
			kv.ErrInvalid)
	}
	var v cluster.View
	_, host := v.Apply(cluster.SetHost{New: cluster.HostInfo{ID: o.ID, Zone: o.Zone}})
	_, placement := v.Apply(cluster.SetPlacement{New: o.Placement})
	if err := errors.Join(host, placement); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrInvalid, err)
	}
	return nil
}
