// Package raftstore keeps the directory of a voter. Store holds Raft's log and the durable values,
// and Snapshots the snapshots. Both verify what they read, and return ErrDamaged for anything that
// is not as it was written. After one failed write, a Store writes nothing more.
package raftstore
