// Package kvhost runs the store inside your service. [Start] opens the store, prepares the
// service's tables, and runs its job workers, its HTTP server and its backup:
//
//	h, err := kvhost.Start(ctx, kvhost.Options{Dir: "data"},
//		users,                              // a table
//		kvqueue.Worker(mails, 8, sendMail), // the workers of a job queue
//		kvhost.Serve(":8080", kvhttp.AdminOptions{}, routes),
//		kvarchive.Part(kvarchive.Dir("/mnt/archive"), kvarchive.Options{}))
//	if err != nil {
//		return err
//	}
//	<-ctx.Done()
//	return h.Close()
//
// Reads and transactions go through [Host.Node]. [Host.Close] stops everything in the right order.
// In tests, [github.com/hessonite/kv/kvtest.NewHosts] runs a whole cluster in virtual time. The
// manual takes a service to production: https://github.com/hessonite/kv/blob/main/docs/running.md.
//
// # Parts
//
// A part ([kv.Part]) is a component that the host starts and stops. The host prepares all parts in
// their order, and only then runs them. These are ready-made:
//
//   - A [github.com/hessonite/kv/kvtable.Table] builds its new indexes. To start the host during a
//     long build, list kv.PartFunc(table.PrepareInBackground) in its place.
//   - [github.com/hessonite/kv/kvqueue.Worker] runs the jobs of a queue, and
//     [github.com/hessonite/kv/kvqueue.Periodic] stores a cron schedule.
//   - [Serve] answers HTTP: your routes, the health probes, and kvctl.
//   - [ServeOperators] adds the status pages, for an address that only operators reach.
//   - [github.com/hessonite/kv/kvarchive.Part] keeps a continuous backup.
//   - [kv.PartFunc] calls a function at each start of each host, and a [kv.Runner] is a background
//     task of your own.
//
// A program can also do without parts, as it must with [kv.Open]. It then calls Prepare of each
// table, and Repeat and Work of each queue. [Host.Close] waits only 10 s for the functions of
// [kv.Node.Go], and a job that still runs then runs again on another host. For a longer Grace, call
// Work in your own goroutine, and cancel and await it before Close.
//
// # A single host
//
// With only Options.Dir, the host runs alone. It opens no port and needs no secret. Each write is
// flushed before it is acknowledged, but there is only one copy, so keep a backup. To deploy, stop
// the old process first, because a second one on the directory fails with [kv.ErrLocked].
//
// To grow to three hosts, restart it with the Cluster "local", the ID "n1" and three Peers, and
// start the two others with empty directories. Never start an earlier copy of its directory
// afterwards, which would be a second store. [Standalone] is the way back.
//
// To move it to another disk, end the process, and copy all of Dir. If the host was not closed,
// Start reads all data once, to check the copy. It accepts the copy with a warning if that holds
// every write up to some moment. Otherwise it fails, and names the kvctl command that accepts the
// loss. A copy with several groups needs a forced failover for each. Such a start acts as a restore
// does: entries get new versions, the archive begins a new timeline, and the feature level rises to
// the highest, which ends the way back to an earlier release.
//
// # A cluster
//
// With Options.Peers, the hosts replicate the data, and fail over by themselves. Every host runs
// the same program with the same Peers, at its first start and at every other. Hosts may start in
// any order, and their addresses may change.
//
//   - A peer is a host that Peers lists. The peers bootstrap the cluster, and are its Raft voters.
//   - Every host with a Dir can hold replicas, and runs one node for each. With Options.Spread, the
//     data is sharded over all hosts. [Host.Drain] empties a host that is to leave.
//   - A client host, which messages call a worker, has only Cluster, Peers and the secret. It
//     listens nowhere, holds no data, and sends each request to the primary. The cluster does not
//     know it, so any number may come and go. A host without Dir that sets Advertise differs only
//     in that the cluster lists it while it runs.
//
// If a peer comes back without its disk, the others admit it again and send it the data. Only if a
// majority of the disks is lost does an operator have to act: see [Recover] and [Restore]. Wiped
// peers never bootstrap a second cluster, because that takes all peers. Restart the client hosts
// after a recovery or a restore.
//
// # kvctl and maintenance commands
//
// A host with a Dir opens Unix sockets in Dir/run, which admit only its own user and root. So
// `kvctl -dir DIR` reaches it without a port or a token, and [Attach] gives a second process the
// store, whether the service runs or not. Options.NoSocket turns the sockets off.
//
// # An HTTP server of your own
//
// [Serve] speaks plain HTTP. For TLS, or for a login before the status pages of a host that is not
// ready, call [Open], which returns at once, and mount [Host.Health] and [Host.Admin] yourself. The
// example of Host.Admin shows how.
//
// Only operators may reach such a server. Set Options.Log, and finish your
// clients' requests before Close.
package kvhost
