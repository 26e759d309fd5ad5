// Package node is the control plane of a node. It carries out what the state machine of package
// replica decides, and [Open] puts the node's parts together.
//
// One goroutine, the driver, owns the state machine (driver.go). It takes events from a queue, asks
// replica.Next what follows from them, and carries out the actions. When no event is left, it
// compares the cluster's view with the state (reconcile.go), so that a lost notification cannot
// leave the two apart. It publishes the result (publish.go). Everything else reports to the driver
// by events.
//
// The other files are named by task:
//
//   - insync_: proposals to the coordinator, which add members to the in-sync set and remove them.
//   - op_: the operator's commands, as methods of the type operator.
//   - split_: what comes before and after the split of a group.
//   - starved: what a group does about a member whose process gets too little CPU.
//   - status, survey: what a node reports of itself and of its cluster.
//
// # Parts
//
// Each part is a package below this one. It gets what it needs as a small Env struct, and never
// sees the Node.
//
//   - write: writes, and the deletions of expired and evicted entries.
//   - read: reads and scans.
//   - txn: transactions and snapshots.
//   - forward: brings the requests of these three to the primary of their slot.
//   - watch: streams of changes.
//   - backup: backups. A restore is an operator's command.
//   - sender: the primary's end of a sync.
//   - receiver: the replica's end of a sync.
//   - lease: heartbeats, and the lease without which a primary does not serve.
//
// # What the parts share
//
//   - config: the node's settings, engine, transport and coordinator.
//   - state: what the driver publishes.
//   - replog: the log in memory.
//   - insync: the in-sync set of one term, and the commit point. A term is the time of one primary;
//     package cluster calls it a Reign.
//   - uplink: what a replica knows of its primary.
//   - conflict: what open transactions have read or hold.
//   - routing: which node serves a slot.
//   - request: the types of a request.
//   - wire: the messages between nodes.
//   - reverse: streams that a primary opens for replicas that cannot dial it.
//   - conn, pull: connections for forwarded requests, and streams for watches and backups.
//
// docs/internals/architecture.md follows a write through these packages.
package node
