package node

import (
	"context"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/state"
)

// tellLevel reports which feature level this node knows, until the cluster is at that level. The
// coordinator raises the level only when every node has reported that it knows it. tellLevel
// repeats the report once per lease, because a coordinator keeps reports in memory only, and
// another one may lead by now.
func (n *Node) tellLevel(ctx context.Context) error {
	k, ok := n.coord.(cluster.Knower)
	if !ok {
		return nil
	}
	// The coordinator takes reports only from processes that it knows.
	if n.state.Wait(ctx, func(*state.Snapshot) bool { return n.state.Announced() }) != nil {
		return nil
	}
	every := n.cfg.Lease()
	again := time.NewTimer(every)
	defer again.Stop()
	for n.coord.View().Level < cluster.MaxLevel {
		tctx, cancel := n.cfg.WithTimeout(ctx, every)
		// An error needs no reaction: a new leader gets the report next time.
		_ = k.Know(tctx, n.cfg.ID, n.inc, cluster.MaxLevel)
		cancel()
		again.Reset(every)
		select {
		case <-again.C:
		case <-ctx.Done():
			return nil
		}
	}
	return nil
}
