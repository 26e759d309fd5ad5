// Package kv is a key-value store that a Go service embeds. It is sharded, and keeps its data in
// memory or on disk. A primary replicates to its replicas by streamed checkpoints and a log, in
// process or over TCP.
//
// A node opened without options is a standalone store:
//
//	n, err := kv.Open(ctx, kv.Options{})
//	if err != nil { … }
//	defer n.Close()
//	err = n.Set(ctx, []byte("greeting"), []byte("hello"))
//	value, err := n.Get(ctx, []byte("greeting"))
//
// Nodes with a transport.Transport and a cluster.Coordinator form a cluster. Every key belongs to
// one of 16,384 slots, as in Redis Cluster. Slots belong to groups, and a group is a primary and
// its replicas. AssignSlots makes a node the primary of a group. Replicate makes it a replica. Join
// does either, whichever is needed. Any node accepts any request, and forwards it to the slot's
// primary.
//
// A replica always gets out of recovery. What a node is doing is one typed value, a replica.State,
// and one table defines every transition between states. Every state that waits has a deadline and
// a way out. If a primary dies before its checkpoint has arrived, the replica is again what it was
// before, with the data that it had. It can then be assigned slots, read and written.
//
// # Calls by task
//
//   - Read: [Node.Get], [Node.AppendGet], [Node.Lookup], [Node.GetMany].
//   - Write: [Node.Set], [Node.Delete], and [Node.Write] for a [Batch]. [Once] makes each safe to
//     repeat.
//   - Change what is there: [Node.Add], [Node.Update], [Node.CompareAndSet].
//   - Change several keys: [Node.Transact]. Read them at one moment: [Node.ReadTransact], and
//     [Node.Snapshot] for many.
//   - Let entries go: [TTL], [Node.Expire], [Node.Persist], [Node.Touch], [Evictable].
//   - Work on a prefix: [Node.Scan], [Node.Count], [Node.DeletePrefix]. [Sorted] gives key order.
//   - Hear of changes: [Node.Follow], [Node.Watch], [Node.Position].
//   - Build a cluster: [Node.Join], [Node.AssignSlots], [Node.ReleaseSlots], [Node.Replicate].
//   - Operate it: [Node.HandOver], [Node.Failover], [Node.Shutdown], [Node.Detach], [Node.Forget],
//     [Node.Reset], [BackupDir], [Node.Backup], [Restore].
//   - Inspect a node: [Node.Ready], [Node.Status], [Node.View], [Node.Wait], [Node.Observe].
//
// Package kvtable has typed records with indexes, and kvqueue background jobs.
// Package kvlock has locks and elections, kvcache a typed cache, and kvtest clusters for tests.
package kv
