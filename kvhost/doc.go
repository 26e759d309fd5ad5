// Package kvhost runs one host of a cluster with one call.
//
// Open starts a TCP transport, a voter of the coordinator and a node, all under one ID. In the
// background the host founds the cluster or joins it, and copies the data. Every host runs the same
// program with the same Peers, at its first start and at every other.
//
// A host that Peers lists is a peer: it votes, and holds a copy of the data on its disk. Any other
// host holds nothing, and forwards requests.
//
// Hosts may start in any order, and their addresses may change. If a peer comes back without its
// disk, the others admit it as a new voter and send it the data. Only if a majority of the disks is
// lost does an operator have to act: see Recover.
//
// Programs that bring their own transport or coordinator use kv.Open instead.
package kvhost
