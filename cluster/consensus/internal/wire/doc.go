// Package wire is the protocol by which coordinators ask each other: the kinds of requests, the
// heads of requests and answers, and the errors that keep their identity. Link is the client for
// requests, and Watcher the one for views. Both notice a peer that hangs.
//
// Raft's own messages use other connections: see package raftnet.
package wire
