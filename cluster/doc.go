// Package cluster describes a cluster: its IDs and hash slots, the history of each group, the View
// that all nodes agree on, and the Coordinator that decides how the view changes. The package moves
// no data. Package replica decides what a node does about a view, and the store's own code does it.
//
// Most programs meet it only in what a node returns, and need few of its names:
//
//   - IDs: [NodeID], [GroupID] and [Version].
//   - Slots: [KeySlot], [Slot] and [SlotSet].
//   - The configuration: [View], with its [Group] and [Member].
//   - For nodes that run without package kvhost: [Coordinator], and [NewMemory] for one process.
//     [github.com/hessonite/kv/cluster/consensus] explains how to assemble and operate such hosts.
//
// The rest is for the store itself and for authors of coordinators: each [Command], the encodings,
// [Keeper], [Controller], [Publisher], and the sections from "Commands" on.
//
// # Vocabulary
//
//   - Group: a replica set. One node is its primary (leader), the others are replicas (followers).
//   - View: the cluster's configuration at one version.
//   - Coordinator: the service that keeps the configuration, as etcd or ZooKeeper do elsewhere.
//   - Reign: a leader term. One run of one node leads the group for that time.
//   - Epoch: the number of a leader term within its group.
//   - History: the list of leader terms that a store has been through (Kafka's leader-epoch
//     history, PostgreSQL's timeline history).
//   - Incarnation: one run of a node, from opening it to closing it.
//   - LSN: log sequence number, the position of a record in the group's log.
//   - In sync: member of the in-sync set. It holds every acknowledged write and may be promoted.
//   - Beat: a heartbeat. Its answer, a Grant, can be a leader lease.
//   - Transition: a change of primary that is under way, either a failover or a hand-over (planned
//     switchover).
//   - Seal: a fence. A sealed member accepts nothing more of the old epoch, and has reported where
//     its store ends.
//
// The sections below build on one another. Each rule comes with what would be lost without it.
//
// # IDs
//
// A NodeID names a node and never changes. An Incarnation names one run of it. Without
// incarnations, two processes with the same NodeID, or a process and its restarted self, would be
// taken for each other.
//
// A StoreID identifies the node's data. A node draws a new one whenever some of its data may be
// missing. Without it, a node that restarts empty within a second would be promoted as the replica
// that it was, and all data would be gone. So the members of a group are MemberIDs: a node together
// with its store.
//
// # Slots
//
// Each key belongs to a Slot (KeySlot, the rule of Redis Cluster), and each slot to a Shard. A
// SlotSet is any set of slots, as a value.
//
// # Groups, epochs and histories
//
// A Group is a primary and its replicas. Slots belong to groups, not to nodes, so a failover moves
// no slot.
//
// A Reign is a leader term: the time during which one incarnation of a node leads the group. Each
// term has an Epoch of its own, also when the same node leads again. Without a new epoch, a
// primary that crashed between appending a record and storing it durably would give the record's
// LSN to another record. Two nodes would then hold different records under one name.
//
// The History of a store is the list of its terms. Two stores that once held the same data compare
// their histories to find where they parted (History.Common). History.Contains tells whether the
// record of a Version is part of a history.
//
// A term records a Gap: the LSNs between the last record that it took over and its own first LSN.
// There is a gap if the store has dropped records, because LSNs are never reused. Without the gap,
// a replica that still holds the dropped records would seem to agree with the primary.
//
// # The view
//
// A View is the cluster's whole configuration at one version, as an immutable value. Each member of
// a group is in one of three conditions:
//
//   - In sync: it holds everything that was acknowledged, and may be promoted.
//   - Joining: it has never caught up with the primary since it has its present store.
//   - Neither: it has caught up before, but is not in the in-sync set now.
//
// A member that came back under another store is also marked Restarted. If its old data was on a
// disk, it is marked Unsure too: an operator can bring the group back from that data by force. A
// group ends by itself only if every member had an in-memory store and has restarted. Otherwise its
// slots stay reserved, because giving them away would give up data that can still come back.
//
// View.Former records who last held each slot that has no owner now. Without it, a node could serve
// last week's values of slots that other nodes have owned since.
//
// # Commands
//
// A Command is a change of the view. View.Apply alone defines what each command does. It is pure
// and total, so every voter computes the same view from the same log.
//
// Most commands carry On, the state of the group on which they were decided. They are refused on
// any other state. Without that, a late Confirm could add a member to the in-sync set of a primary
// that does not wait for it.
//
// Only the primary of the current epoch adds members to the in-sync set. It alone knows that it was
// already waiting for the member's acknowledgements when it asked. Removing members is always safe,
// because the primary waits for the larger set until it has seen the smaller one.
//
// # The coordinator
//
// A Coordinator puts commands in order and publishes views. NewMemory returns one for a single
// process. Package consensus has one that is replicated with Raft. A coordinator for nodes that own
// slots is also a Keeper: each node sends it heartbeats (Beat), and it answers them with leases.
//
// # Leases
//
// A primary serves only while it holds the lease of its group. The primary counts the lease from
// just before it asked. The coordinator counts from its answer, and waits longer by Options.Drift.
// So the primary stops before the coordinator considers the lease over. Both use a clock that keeps
// running while the machine is suspended.
//
// The coordinator promotes no other node and frees no slot before the lease has expired or was
// released. Otherwise two nodes could serve one slot. It grants the lease only to the incarnation
// that opened the epoch (Group.Opener).
//
// Heartbeats and releases can overtake each other on the network, so they carry sequence numbers
// (Beat.Seq):
//
//   - A heartbeat that arrives after a later release gets no lease, because its sender no longer
//     counts on one and would never release it.
//   - A release does not end a lease that was granted to a later heartbeat, because the sender is
//     serving under that lease.
//
// While a process is starved (Delays), the coordinator waits longer for heartbeats, and may grant
// longer leases. A later, shorter grant may be lost. So it replaces the longer lease only if the
// heartbeat says that its sender counts on none (Beat.Unstretched).
//
// A coordinator that has just taken over does not know the leases that its predecessor granted. It
// must know how long they can be (Controller.Inherit), and waits until they have expired. They end
// earlier if the holder says that it is closing, or gives them up after it has received a grant of
// the new coordinator (Beat.Answered), or has seen that a transition is open (Beat.Transition).
//
// While a Transition is open, no lease is granted or renewed in the group. Otherwise a failover
// would wait for the lease for ever, or would stop waiting too early.
//
// # Failover
//
// A failover has three steps. The Controller, which all coordinators share, carries them out:
//
//  1. Begin opens the failover. From here on no lease is granted. Members that see it seal
//     themselves: they accept nothing more of the old epoch, and report in their heartbeats where
//     their store ends.
//  2. The controller waits until the old lease has expired or was released. Then it waits for the
//     seals of the live members in sync, but no longer than a grace period.
//  3. Promote makes the sealed in-sync member that holds the most data the primary. The members
//     that answered are the new in-sync set. One that has restarted (Seal.Restarted) must hold as
//     much as a sound one for that. With AutoFailover it leads only if all have restarted.
//
// The order matters. Seals taken before Begin was decided could be outdated by further writes, and
// a member promoted before the lease is over would be a second primary.
//
// A failover cannot be cancelled, because sealed members have already left the old primary. While
// no member answers, the failover stays open. The first answer ends it, even if it comes from the
// old primary.
//
// A hand-over is the planned kind. The old primary itself holds its writes back, and then promotes
// its successor or cancels.
//
// A primary that restarts with its data intact also needs a failover, because it needs a new epoch.
// The coordinator starts that one by itself.
//
// # Writing a coordinator
//
// Put the commands in order with anything that provides a total order. Compute views with
// View.Apply, publish them with a Publisher, and pass heartbeats to a Controller at the place where
// the order is decided. If the coordinator also implements
// LivenessReporter, writers do not have to wait for members that are gone.
package cluster
