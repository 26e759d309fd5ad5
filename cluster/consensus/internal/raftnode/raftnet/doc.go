// Package raftnet carries Raft's connections over the nodes' transport. So TLS covers them, and
// injected faults of an in-process network affect them too.
//
// Each connection begins with a hello frame in each direction. By it, a voter rejects another
// cluster, and a connection that is meant for another disk, before Raft reads a byte.
package raftnet
