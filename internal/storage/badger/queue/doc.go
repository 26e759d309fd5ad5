// Package queue holds the log entries that the disk engine has accepted, until its database has
// them.
//
// A [Queue] hands them to the committer in the order of their LSNs, and keeps the engine's fault. A
// [Backlog] holds those that are committed, until the writer stores them.
package queue
