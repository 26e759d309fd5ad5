// Package kvhttp shows a node to people and to probes over HTTP. It serves a status page, the same
// content as JSON, and health checks.
//
//	mux.Handle("/debug/kv/", http.StripPrefix("/debug/kv", kvhttp.Status(node)))
//	mux.Handle("/livez", kvhttp.Health(node))
//	mux.Handle("/readyz", kvhttp.Health(node))
//
// [Status] serves the page. Its first sentence says what the node is doing. The next ones say
// whether that is all right, whether it passes by itself, and what to do. Below them the page
// shows:
//
//   - the states of the node's machine, drawn from the table of package replica, with the present
//     state lit;
//   - the last transitions with their causes;
//   - the progress of the sync;
//   - the link, the replicas with their lag, and the slots;
//   - the cluster's view.
//
// The page is one file without outside assets. It refreshes in place, or as a whole where there is
// no JavaScript. It says so when the node does not answer any more. Beside the page is status.json,
// a [Report].
//
// The same handler serves the page of the whole cluster at "cluster", and a [ClusterReport] at
// cluster.json. That page begins with the problems and their remedies. It then shows the work in
// progress, the voters, the last failovers, the groups, all nodes, and the sizes of the tables. It
// links to each node that has Options.StatusURL. On a host of package kvhost, "?node=ID" selects
// another node of the host.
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
// Only Status starts goroutines, to observe the node and to measure its tables. They end with
// Node.Close. The handlers can be asked before the node is ready, and after it is closed.
package kvhttp
