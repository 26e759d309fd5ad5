// Package kvhttp shows a service's store to people and to probes over HTTP. It serves status pages,
// the same content as JSON, and health checks.
//
//	mux.Handle("/debug/kv/", http.StripPrefix("/debug/kv", kvhttp.Status(node)))
//	mux.Handle("/livez", kvhttp.Health(node))
//	mux.Handle("/readyz", kvhttp.Health(node))
//
// On a host of package kvhost, the part ServeOperators serves all three.
//
// [Status] serves two pages. Both begin with the verdict of a [ClusterReport], as kvctl status
// does: whether reads and writes work, how many copies the data has, how old the last good backup
// is, and what to do about each problem. Then they show the tables, the queues, the migrations, the
// backup and the disks. Below that they differ:
//
//   - The page of the node shows its state in a diagram, its last transitions, its sync and its
//     replicas. Beside it is status.json, a [Report], which judges only that node. On a host,
//     "?node=ID" selects another node of the host.
//   - The page at "cluster" shows the groups, the voters, the last failovers and all nodes. Beside
//     it is cluster.json, the ClusterReport.
//
// Each page is one file without outside assets. It refreshes in place, or as a whole where there is
// no JavaScript. If its node stops answering, it says so, and links to the other hosts that have
// Options.StatusURL.
//
// [Health] answers two probes. livez says whether the process is of any use. readyz says whether
// the node will answer a request that is sent to it now, by itself or by forwarding. The body of
// both is a [HealthReport].
//
// The types of the reports are aliases. Package [github.com/hessonite/kv/kvhttp/report] describes
// their fields.
//
// Both handlers only read. They answer GET and HEAD, and reply 405 to any other method. They show
// no keys and no values. But they show IDs and addresses of nodes, and texts of errors, which may
// contain paths: serve them to operators, not to the world. They can be mounted below any prefix,
// because only the last part of a path counts and all links are relative.
//
// [Admin] serves kvctl, and [Jobs] a page for job queues. These two show data, and change it.
//
// Only Status starts goroutines, to observe the node and to measure its tables and queues. They
// end with Node.Close. The handlers can be asked before the node is ready, and after it is closed.
package kvhttp
