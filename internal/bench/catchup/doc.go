// Package catchup measures what it costs to bring a replica up to date, in this library and in
// PostgreSQL. docs/internals/performance.md describes the method.
//
//	store.go     the two tasks, and what they cost; data.go has the table
//	cluster.go   three hosts as processes; host.go is the program of one
//	digest.go    compares their stores
//	hessonite.go the tasks on those hosts
//	postgres.go  the tasks on a primary and a standby
//	blips.go     pauses and cuts off a primary under writes, and checks its return
//	network.go   proxies that count bytes, and cut a host off
package catchup
