package resp

import (
	"sync/atomic"
	"time"
)

// Busy tells a watchdog what a client's goroutine is doing: each operation has a number. Begin and
// End cost one atomic operation each. A timer would cost two clock reads and a lock, which counts
// at a million commands a second.
type Busy struct {
	doing atomic.Uint64 // number<<2 and marks; 0: nothing
	count uint64

	// What the watchdog saw last, and since when. There are two, because a command may go on after
	// it has sent a part of its reply.
	command, answer observation
}

type observation struct {
	of    uint64
	since time.Time
}

// Marks in the number of an operation.
const (
	Sending = 1 << iota // an answer, not a command
	expired             // it took too long
)

// Begin starts an operation: a command with mark 0, a reply with Sending. It returns the numbers of
// this operation and of the enclosing one, for End.
func (b *Busy) Begin(mark uint64) (n, before uint64) {
	b.count++
	n = b.count<<2 | mark
	return n, b.doing.Swap(n)
}

// End ends an operation and resumes the enclosing one. It returns false if the operation expired.
func (b *Busy) End(n, before uint64) bool {
	if b.doing.CompareAndSwap(n, before) {
		return true
	}
	b.doing.Store(before)
	return false
}

// Overdue marks the current operation as expired if it has exceeded its limit since Overdue first
// saw it, and reports whether it did. Only the watchdog calls it.
func (b *Busy) Overdue(now time.Time, command, send time.Duration) (n uint64, ok bool) {
	if n = b.doing.Load(); n == 0 || n&expired != 0 {
		return n, false
	}
	saw, limit := &b.command, command
	if n&Sending != 0 {
		saw, limit = &b.answer, send
	}
	if saw.of != n {
		*saw = observation{n, now}
		return n, false
	}
	return n, now.Sub(saw.since) >= limit && b.doing.CompareAndSwap(n, n|expired)
}
