// Package kvhost runs one host of a service with one call.
//
// [Start] takes the options and the parts of the service: its tables, the workers of its queues,
// and its HTTP server ([Serve]). It returns when all of them run, and Host.Close stops them in the
// right order. With only Options.Dir, the host runs alone, and opens no port of its own.
//
// With Options.Peers, the host has a TCP transport, a voter of the coordinator and a node, all
// under one ID. It bootstraps the cluster or joins it, and copies the data. Every host runs the
// same program with the same Peers, at its first start and at every other. [Open] does all that in
// the background, for programs that have work of their own before the host is ready.
//
// A host that Peers lists is a peer: it bootstraps the cluster, and votes. Every host with a
// directory can hold copies, and runs one node for each. The hosts decide which. With
// Options.Spread, a new host takes its share of the data by itself, and Drain empties a host that
// is to go.
//
// A worker is a host with only Cluster and Peers. It listens nowhere and holds nothing. It follows
// the view at one voter, and sends each request to the primary. The cluster does not know it, so
// workers may come and go in any number. A host without Dir that sets Advertise differs only in
// that the view lists it while it runs.
//
// Hosts may start in any order, and their addresses may change. If a peer comes back without its
// disk, the others admit it as a new voter and send it the data. Only if a majority of the disks is
// lost does an operator have to act: see Recover. The emptied peers found no new cluster then,
// because that takes all peers.
//
// Options.Transport replaces TCP. On a transport.Network a whole cluster runs in virtual time, and
// kvtest.NewHosts opens one for a test. Programs that bring their own coordinator use kv.Open.
package kvhost
