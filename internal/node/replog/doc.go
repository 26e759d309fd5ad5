// Package replog is a node's replication log: its latest entries, in memory. The primary appends to
// it. Replicas and watches read from it, and a replica keeps what it has received. On disk, readers
// that are further behind get older entries from the engine's journal (tail.go).
//
// The log has a gate. It takes entries of one epoch, and none while the primary holds writes or has
// lost its lease.
package replog
