// Package receiver is the replica's end of a sync. Package sender is the primary's end.
//
// The node's driver starts one [Attempt] at a time. An attempt dials the primary and offers what
// the node has (attempt.go). It receives shards into a staging store (receive.go), replays the log
// (replay.go), and stays to follow the primary. It reports to the state machine by events.
package receiver
