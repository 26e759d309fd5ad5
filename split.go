package kv

import (
	"context"

	"github.com/hessonite/kv/cluster"
)

// Without kvhost, Split gives whole shards of this node's group (cluster.Shard.Slots) to members of
// it, which leave with them as a group of their own. The first of them is preferred to lead it. A
// replica forwards the call to its primary. Split returns the ID of the new group once both groups
// serve.
//
// No entry is copied, and all keep their versions. Requests for the slots wait for a moment, and
// then go to the new group. A batch with keys of both groups fails with ErrCrossGroup from then on.
// Each group drops its copy of the other one's shards when that group has enough members in sync:
// as many as the smaller part had at the split. AssignSlots never keeps that copy, even with Adopt.
//
// The members must be replicas in sync. Each part needs a shard, and MinInSync members in sync.
// Otherwise the error matches ErrInvalid.
//
// Split first waits for the key indexes of the members, as HandOver does.
//
// Split notes its plan in the view (cluster.Group.Splitting), and withdraws it if it fails. It
// takes up an equal plan that stands there already, and leaves that in place. Another plan gives
// ErrBusy. If somebody withdraws the plan, the error matches ErrConflict.
//
// An error that matches ErrUnconfirmed means that the split may have happened. If it comes with an
// ID, it has, but the new group is not known to serve yet. While the outcome is open, the primary
// goes on asking, and does not serve the slots.
func (n *Node) Split(
	ctx context.Context, slots cluster.SlotSet, to []string,
) (cluster.GroupID, error) {
	plan := cluster.SplitPlan{Slots: slots}
	for _, id := range to {
		plan.To = append(plan.To, cluster.NodeID(id))
	}
	id, err := n.n.Operator.Split(ctx, plan)
	return id, exported(err)
}

// ShardBytes returns the size of the live entries that this node holds in each shard. After a split
// that includes shards of the other group, until they are dropped.
func (n *Node) ShardBytes() [cluster.NumShards]int64 { return n.n.ShardBytes() }
