// Package kv is a key-value store with transactions that a Go service embeds. It keeps its data in
// memory or on disk, and replicates it to the service's other hosts. When a host dies, another
// takes over with every acknowledged write.
//
// Start a host with [github.com/hessonite/kv/kvhost.Start]. With only a directory it runs alone,
// and with the option Peers it is one of several. Its components ([Part]) are the tables, job
// workers and servers of your service:
//
//	h, err := kvhost.Start(ctx, kvhost.Options{Dir: "data"}, parts...)
//	if err != nil { … }
//	defer h.Close()
//
// Its [Node] takes any request, and forwards it to the host that has the key:
//
//	err = h.Node().Transact(ctx, func(tx *kv.Tx) error { // all or nothing
//		tx.Add([]byte("balance/ann"), -7)
//		tx.Add([]byte("balance/bob"), 7)
//		return nil
//	})
//
// A write that has failed has not happened, unless its error matches [ErrUnconfirmed].
//
// Most services use [github.com/hessonite/kv/kvtable] for records with indexes, and
// [github.com/hessonite/kv/kvqueue] for background jobs. Package kvlock has locks and leader
// election, kvcache a read-through cache, kvarchive continuous backups, and kvtest clusters for
// tests. [Open] gives a node without a cluster, in memory by default.
//
// # Calls by task
//
//   - Read: [Node.Get], [Node.AppendGet], [Node.Lookup], [Node.GetMany].
//   - Write: [Node.Set], [Node.Delete], and [Node.Write] for a [Batch]. [Once] makes each safe to
//     repeat.
//   - Read, modify and write: [Node.Add], [Node.Update], [Node.CompareAndSet].
//   - Change several keys: [Node.Transact], [TransactValue]. Read them at one moment:
//     [Node.ReadTransact], and [Node.Snapshot] for many.
//   - Expire or evict: [TTL], [Node.Expire], [Node.Persist], [Node.Touch], [Evictable].
//   - Work on a prefix: [Node.Scan], [Node.Count], [Node.DeletePrefix]. [Sorted] gives key order,
//     and [Collect] a slice.
//   - Watch for changes: [Node.Follow], [Node.Watch], [Node.Position].
//   - Inspect a node: [Node.Ready], [Node.Status], [Node.View], [Node.Wait], [Node.Observe].
//   - Find out why a call was slow: [Options.Trace], [SlowLog].
//   - Back up: [BackupDir], [Node.Backup], [Restore].
//
// # Without kvhost
//
// Package kvhost places the data and repairs the cluster by itself. A program that does that on its
// own needs a transport.Transport, a cluster.Coordinator, and the methods that [Node] lists for
// operators. Package cluster/example has their examples.
//
// The manual has a [guide], the [concepts] and the [promises].
//
// [guide]: https://github.com/hessonite/kv/blob/main/docs/guide.md
// [concepts]: https://github.com/hessonite/kv/blob/main/docs/concepts.md
// [promises]: https://github.com/hessonite/kv/blob/main/docs/promises.md
package kv
