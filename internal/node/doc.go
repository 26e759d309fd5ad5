// Package node carries out what the state machine of package replica decides. It does all the I/O
// of a node.
//
// One goroutine, the driver, owns the state machine (driver.go). It takes events from a queue, asks
// replica.Next what follows from them, and carries out the actions. When no event is left, it
// compares the cluster's view with the state (reconcile.go), so that a lost notification cannot
// leave the two apart. Everything else reports to the driver by events.
//
// The names of files begin with the task that they belong to:
//
//   - sync_: a replica catches up. An attempt is the replica's end of the link to its primary: it
//     dials, offers what the node has, receives shards into a staging store, replays the log, and
//     stays to follow. A session is the primary's end.
//   - insync: which members must have a record before its write is acknowledged, and who belongs to
//     the in-sync set. A reign is the time of one primary, in other systems a leader's term.
//   - lease: heartbeats, and the lease without which a primary does not serve.
//   - write, read, scan, watch: requests that this node serves itself.
//   - forward_: requests that another node serves; request_retry: how long they wait for one.
//   - op_: the operator's commands.
//   - split_: what comes before and after the split of a group.
//   - link_: signs of life, and slow links.
//
// docs/internals/architecture.md follows a write, and a sync that fails, through these files.
package node
