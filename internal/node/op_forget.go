package node

import (
	"context"
	"fmt"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/kverr"
)

// Forget removes another node from the view. store is the store that the view must list for the
// node; if it is zero, any will do.
func (op *operator) Forget(ctx context.Context, id cluster.NodeID, store cluster.StoreID) error {
	if id == op.cfg.ID {
		return &kverr.OpError{Op: "forget", Peer: id,
			Err: fmt.Errorf("%w: a node cannot forget itself", kverr.ErrInvalid), Hint: "use Reset"}
	}
	_, err := op.propose(ctx, func(v cluster.View) (cluster.Command, error) {
		info, ok := v.Nodes[id]
		if !ok {
			return nil, cluster.ErrUnknownNode
		}
		m := info.MemberID()
		if !store.IsZero() {
			m.Store = store
		}
		return cluster.Forget{Node: m}, nil
	})
	return kverr.InOp("forget", id, err)
}
