package node

import (
	"context"
	"slices"
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/routing"
	"github.com/hessonite/kv/internal/node/sender"
	"github.com/hessonite/kv/internal/node/wire"
)

// Planned hand-overs and splits wait for the key index of the node that takes over. They do so
// before they take the token of the operator's commands, so writes go on, and Shutdown is not held
// up. A missing index only makes scans slow. So no wait for it ends in an error.

// waitForIndexes waits until awaited returns no replica, but for at most half of the time that ctx
// has left. The other half is for the command.
func (op *operator) waitForIndexes(
	ctx context.Context, name string, awaited func() []*sender.Session,
) {
	links := awaited()
	if len(links) == 0 {
		return
	}
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(end)/2)
		defer cancel()
	}
	op.log.Info("waiting for the key index of a replica",
		"op", name, "replica", links[0].Member.Node)
	for ; len(links) > 0; links = awaited() {
		for _, s := range links {
			s.AskForIndex()
		}
		if op.tasks.Sleep(ctx, 2*wire.IndexPause) != nil {
			op.log.Warn("the key index of a replica is not ready in time, "+
				"so its scans will be slow",
				"op", name, "replica", links[0].Member.Node)
			return
		}
	}
}

// waitToSplit waits for the indexes of all members that leave: any of them may come to lead.
func (op *operator) waitToSplit(ctx context.Context, plan cluster.SplitPlan) {
	op.waitForIndexes(ctx, "split", func() (links []*sender.Session) {
		for _, s := range op.sender.Sessions() {
			if slices.Contains(plan.To, s.Member.Node) && s.IndexAwaited() {
				links = append(links, s)
			}
		}
		return links
	})
}

// HandOverAsPlanned is HandOver after the wait for the key index of the successor. If to is "", it
// prefers a replica for which it need not wait.
func (op *operator) HandOverAsPlanned(ctx context.Context, to cluster.NodeID) error {
	chosen := to
	op.waitForIndexes(ctx, "hand over", func() []*sender.Session {
		ready, awaited := op.successors(to)
		if ready == nil {
			return awaited
		}
		if len(awaited) > 0 {
			chosen = ready.Member.Node
		}
		return nil
	})
	return op.HandOver(ctx, chosen)
}

// successors looks at the replicas that a hand-over to that node, or to any, could choose. It
// returns those whose index is awaited, and of the others the one with the longest log.
func (op *operator) successors(
	to cluster.NodeID,
) (ready *sender.Session, awaited []*sender.Session) {
	g, _, _ := routing.Membership(op.coord.View(), op.state.Member())
	inSync := g.InSync()
	for _, s := range op.sender.Sessions() {
		switch {
		case to != "" && s.Member.Node != to, !s.CaughtUp(), !slices.Contains(inSync, s.Member):
		case s.IndexAwaited():
			awaited = append(awaited, s)
		case ready == nil || s.Acked() > ready.Acked():
			ready = s
		}
	}
	return ready, awaited
}
