// Package backup writes a group's data to a checkpoint file: from the node's own store, or fetched
// from the group's primary. It also writes all groups as of one cut, which package txn makes. Env
// lists all that it may touch of the node.
//
// A restore replaces the store, so it belongs to package node.
package backup
