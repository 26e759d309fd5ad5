package admit

import "time"

// In a queue that is served in order and never gets shorter, each waiter would get its turn with
// hardly any time left, and none could use it. So a waiter leaves early, but only while its queue
// does not drain. Otherwise it stays until just before its deadline.

// minCrowd is the length below which a queue counts as drained.
const minCrowd = 8

// LeavesAt returns from when on a waiter leaves a queue that does not drain.
func LeavesAt(began, deadline time.Time) time.Time {
	return began.Add(deadline.Sub(began) / 2)
}

// Drains reports whether a queue is short, or much shorter than its waiters found it.
func Drains(length, found int) bool { return length < max(minCrowd, found*2/3) }
