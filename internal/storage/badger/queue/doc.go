// Package queue holds the log entries that the disk engine has accepted and not committed yet. It
// hands them to the committer in the order of their LSNs, and keeps the engine's fault.
package queue
