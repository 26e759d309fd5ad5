package admit

import "time"

// In a queue that is served in order and never gets shorter, each waiter would get its turn with
// hardly any time left, and none could use it. So a waiter leaves early, but only while its queue
// does not drain. Otherwise it stays until just before its deadline.

const (
	// minCrowd is the length below which a queue counts as drained.
	minCrowd = 8
	// ampleTime is enough for a waiter to use its turn.
	ampleTime = time.Second
)

// LeavesAt returns from when on a waiter leaves a queue that does not drain. That is after three
// quarters of its time. If the rest would not be ample it is earlier, but not before half.
//
// A burst is no overload. So it is never within the first three quarters of the time from when the
// queue formed.
func LeavesAt(formed, began, deadline time.Time) time.Time {
	total := deadline.Sub(began)
	return deadline.Add(-min(max(total/4, ampleTime), total/2, deadline.Sub(formed)/4))
}

// Drains reports whether a queue is short, or has lost a third of the length that its waiters found
// when they came. Such a queue is the rest of a burst, so nobody needs to leave it early.
func Drains(length, found int) bool { return length < max(minCrowd, found*2/3) }
