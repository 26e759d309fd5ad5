// Package admit is the admission control of writes. A [Gate] stands before something that works
// through bytes in order: a group's log, a disk, or a stream to a primary. Writes wait before the
// gate, where giving up costs nothing, and not behind it, where they would be carried out although
// nobody waits for them any more.
//
//	gate.go    lets a write pass, makes it wait, or turns it away
//	window.go  how many bytes may be under way, from the measured rate and latency
//	lanes.go   who passes next
//	giveup.go  when a waiter gives up early
//	seats.go   frees the worker of a forwarded request while that waits
//	record.go  counts the requests that were turned away, for the status
//
// docs/internals/overload.md lists all queues on a request's way, and their bounds.
package admit
