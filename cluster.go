package kv

import (
	"context"
	"errors"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/hook"
	"github.com/hessonite/kv/internal/node"
	"github.com/hessonite/kv/replica"
)

// Adopted says which earlier data a node kept when it was assigned slots. It names the slots, and
// the group, epoch and LSN of the data. It is zero if the node kept none.
type Adopted struct {
	Slots cluster.SlotSet
	Group cluster.GroupID
	Epoch cluster.Epoch
	LSN   cluster.LSN
}

// AssignOption changes one AssignSlots.
type AssignOption interface{ applyAssign(*assignConfig) }

type assignConfig struct {
	adopt bool
	name  string
}

type adopt struct{}

func (adopt) applyAssign(c *assignConfig) { c.adopt = true }

// Adopt keeps all earlier data that the node holds in the slots, whichever group owned them last.
// The exception is data that is left over from a Split: see there.
func Adopt() AssignOption { return adopt{} }

type groupName string

func (g groupName) applyAssign(c *assignConfig) { c.name = string(g) }

// GroupName names the group that AssignSlots opens. A name is UTF-8 of at most cluster.MaxName
// bytes, without blanks at its ends. It must not look like the name of another group.
func GroupName(name string) AssignOption { return groupName(name) }

// Without kvhost, AssignSlots gives slots that nobody owns to this node, and returns when the node
// serves them. An Unassigned node becomes the primary of a new group. A primary adds the slots to
// its own group. A replica must first Detach, or take over by Failover.
//
// The node may hold earlier data in the slots. AssignSlots keeps it if it is everything that the
// slots' last owner acknowledged. Other data in the slots is removed first, unless Adopt is given.
// If it is not known whether the data is complete, nothing happens and an *OpError says so. An
// operator then decides between Adopt and Reset.
func (n *Node) AssignSlots(ctx context.Context, slots cluster.SlotSet, opts ...AssignOption) (Adopted, error) {
	c := &assignConfig{}
	for _, o := range opts {
		o.applyAssign(c)
	}
	a, err := n.n.Operator.AssignSlots(ctx, slots, c.name, c.adopt)
	return Adopted(a), exported(err)
}

// Without kvhost, ReleaseSlots makes slots of this primary free. Their data stays on the node, but
// is not served. ReleaseSlots waits until every member in sync has the last writes. It leaves the
// slots of other groups alone, and fails with ErrInvalid if it is given only such slots.
//
// An error that matches ErrUnconfirmed means that the release is not decided yet. The node goes on
// asking for it, and serves the slots again only if it is refused.
func (n *Node) ReleaseSlots(ctx context.Context, slots cluster.SlotSet) error {
	return exported(n.n.Operator.ReleaseSlots(ctx, slots))
}

// ReplicateOption changes one Replicate.
type ReplicateOption interface{ applyReplicate(*replicateConfig) }

type replicateConfig struct{ async bool }

type async struct{}

func (async) applyReplicate(c *replicateConfig) { c.async = true }

// Async makes Replicate return once the coordinator has decided it, before the node is in sync.
// Status and Wait show how the sync goes on.
func Async() ReplicateOption { return async{} }

// Without kvhost, Replicate makes this node a replica of a primary. It returns nil once the node is
// in sync: whatever is acknowledged from then on is here too, and a failover may choose this node.
//
// Nothing is touched before the primary has answered. Earlier data is kept until the sync is
// complete, and is then replaced in one step. If Replicate fails before that, the node is again
// what it was: Unassigned, or a replica of its former primary.
//
// An error that matches ErrUnconfirmed has one of two meanings, and Status tells them apart. Either
// the node has stopped following, and the coordinator has not yet agreed to restore what was
// before. Or the data was replaced, but the primary went away before it confirmed the node as in
// sync. The node then continues to follow.
//
// The call ends when ctx does, or when nothing has arrived for SyncPatience. The error says what
// was missing. While another command runs, Replicate fails with ErrBusy.
func (n *Node) Replicate(ctx context.Context, primaryID string, opts ...ReplicateOption) error {
	c := &replicateConfig{}
	for _, o := range opts {
		o.applyReplicate(c)
	}
	return exported(n.n.Operator.Replicate(ctx, cluster.NodeID(primaryID), c.async))
}

// Without kvhost, Detach makes the node stop following. The node keeps its data, and is Unassigned
// when Detach returns. An error that matches ErrUnconfirmed means that the view does not show this
// yet. The node goes on asking for it. An error that matches cluster.ErrRefused means that the node
// may have the last copy of its group's data. It remains a member.
//
// An error that matches ErrNoQuorum, but not ErrUnconfirmed, means that the coordinator has not
// accepted the node since Open. The node may then be a member without knowing it. Call again.
func (n *Node) Detach(ctx context.Context) error { return exported(n.n.Operator.Detach(ctx)) }

// FailoverOptions change one Failover.
type FailoverOptions struct {
	// Force promotes this node with the data that it has, in sync or not. Acknowledged writes may
	// be lost, and FailoverResult.Lost says so. A node refuses if it has no data of its group yet,
	// and holds data of another group: it would have to drop that.
	Force bool
	// AssertDead, together with Force, skips the wait for the old primary's lease. Use it only if
	// the old primary's process is certainly dead. Otherwise two primaries may answer for the
	// duration of a lease. If the old primary answers this node, Failover waits all the same.
	AssertDead bool
}

// FailoverResult says how a failover ended.
type FailoverResult struct {
	Primary string
	Epoch   cluster.Epoch
	LSN     cluster.LSN // of the last record that the new primary took over
	Lost    bool        // acknowledged writes may be missing
}

// Without kvhost, Failover makes this replica take over its group, and returns when it is primary.
// Without Force only a member of the in-sync set can take over, and the one that holds the most
// data of the group's history does. If that is another node, the error names it.
func (n *Node) Failover(ctx context.Context, o FailoverOptions) (FailoverResult, error) {
	r, err := n.n.Operator.Failover(ctx, o.Force, o.AssertDead)
	return FailoverResult{Primary: string(r.Primary), Epoch: r.Epoch, LSN: r.LSN, Lost: r.Lost}, exported(err)
}

// Without kvhost, HandOver makes another member of the in-sync set the primary in place of this
// node, which then follows it. If toID is "", this node chooses the member. Writes wait meanwhile,
// and go to the new primary.
//
// Before it holds any write, HandOver waits while the member builds its key index
// (ReplicaStatus.IndexAwaited). It goes on without the index when half of the time of ctx is over.
//
// If HandOver returns nil, the hand-over is decided, and the new primary has everything that was
// acknowledged. After an error this node continues to serve, with two exceptions. If the error
// matches ErrUnconfirmed, the outcome is open: the node does not serve, and goes on asking, until
// the coordinator has decided. If it matches ErrConflict, a third node may have taken over.
func (n *Node) HandOver(ctx context.Context, toID string) error {
	return exported(n.n.Operator.HandOverAsPlanned(ctx, cluster.NodeID(toID)))
}

// Without kvhost, Shutdown closes the node as planned, for instance after SIGTERM. A primary first
// hands over to the best of its replicas in sync, or to the next one if that fails. A replica
// leaves the in-sync set, as with Close. ctx bounds the hand-over, which waits for no key index.
//
// The node is closed when Shutdown returns, whatever the error. An error means that there were
// replicas and none took over, or that closing failed. Close says how long that waits for a disk.
func (n *Node) Shutdown(ctx context.Context) error {
	hook.EndTasks(ctx, n)
	err := exported(n.n.Operator.HandOverAll(ctx))
	return errors.Join(err, n.Close())
}

// Without kvhost, Join makes this node a member of the group with that name. The first node to call
// it opens the group, with all slots that nobody owns. The others follow its primary. So all nodes
// of a group can start with the same call, and restart with it.
//
// Join returns nil once the node leads the group, or is in sync so that a failover may choose it.
// That may have been so before the call. A group that came out of the named one by Split counts as
// that group.
//
// Join tries again until ctx ends if the cause may pass: there is no primary at the moment, a sync
// breaks, or the coordinator cannot be reached. The log names the cause. If ctx ends while the node
// copies the group's data, the node continues. Another call of Join waits for it, and Detach ends
// it. Join fails at once if the cause cannot pass:
//
//   - ErrInvalid: the node belongs to another group; a new group would get no slots (AssignSlots
//     opens one on purpose); or the name only looks like that of another group.
//   - ErrInvalid: the node holds earlier data, and an operator has to decide what becomes of it.
//   - ErrStorage: the node is Failed.
//   - cluster.ErrInvalid: the voters are of another cluster.
func (n *Node) Join(ctx context.Context, group string) error {
	return exported(n.n.Operator.Join(ctx, group))
}

// ForgetOption changes one Forget.
type ForgetOption interface{ applyForget(*forgetConfig) }

type forgetConfig struct{ store cluster.StoreID }

type forgetStore cluster.StoreID

func (s forgetStore) applyForget(c *forgetConfig) { c.store = cluster.StoreID(s) }

// WithStore restricts Forget to the node with that store. If the node has come back with another
// store, nothing happens.
func WithStore(id cluster.StoreID) ForgetOption { return forgetStore(id) }

// Without kvhost, Forget removes another node from the cluster's view. It is refused while that
// node is alive (cluster.ErrAlive), and for a primary whose other members are all out of sync. If
// the node was the only member of its group, the group's slots become free. If a forgotten node
// comes back, it is Unassigned, and has its data.
func (n *Node) Forget(ctx context.Context, nodeID string, opts ...ForgetOption) error {
	c := &forgetConfig{}
	for _, o := range opts {
		o.applyForget(c)
	}
	return exported(n.n.Operator.Forget(ctx, cluster.NodeID(nodeID), c.store))
}

// Without kvhost, Reset drops the node's data and its assignment. The node is then Unassigned and
// empty. A standalone node owns all slots again. Reset is the way out of Failed.
//
// Reset is refused, and drops nothing, if the group would be left with members of which none is in
// sync. An error that matches ErrUnconfirmed means that the outcome is open. The node goes on
// asking, and drops its data if the reset is decided. If it is refused, or the members that had a
// copy go meanwhile, the node keeps its data and serves again.
func (n *Node) Reset(ctx context.Context) error {
	err := n.n.Operator.Reset(ctx)
	if err == nil && n.owned != nil {
		_, err = n.n.Operator.AssignSlots(ctx, cluster.AllSlots(), "", false)
	}
	return exported(err)
}

// Observe calls f for every change of state from now on: in order, one at a time, in a goroutine of
// its own. If f is too slow, the oldest changes are dropped, and Transition.Dropped counts them.
// cancel ends the calls, but does not wait for one that is running.
func (n *Node) Observe(f func(replica.Transition)) (cancel func()) { return n.n.Observe(f) }

// Wait waits until ok returns true for the node's status. It is meant for tests and scripts. It
// looks at each change of State and at least every 10 ms, so it may miss what lasts less.
func (n *Node) Wait(ctx context.Context, ok func(Status) bool) error {
	return exported(n.n.Wait(ctx, func(s node.Status) bool { return ok(status(s)) }))
}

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
