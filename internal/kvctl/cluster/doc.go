// Package cluster has kvctl's commands on a running cluster as a whole: status, and the orders to
// its hosts, nodes and voters, such as drain and failover.
//
// A host checks each order and says what it would do, and kvctl asks before a dangerous one.
// order.go has those steps, so a new order only declares its arguments. The package touches no keys
// and no files. Of kvctl, it imports only client and console.
package cluster
