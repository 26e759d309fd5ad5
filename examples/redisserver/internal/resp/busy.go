package resp

import (
	"sync/atomic"
	"time"
)

// Busy is what a client's goroutine is at, as the watchdog sees it: each thing that it does has a
// number. To begin and to end one costs an atomic operation each, where a timer of its own costs
// two clocks and a lock: at a million commands a second that counts.
type Busy struct {
	doing atomic.Uint64 // number<<2 and marks; 0: nothing
	count uint64

	// What the watchdog saw last, and since when: a command, and an answer, since which a command
	// may go on.
	command, answer observation
}

type observation struct {
	of    uint64
	since time.Time
}

const (
	Sending = 1 << iota // an answer, not a command
	expired             // it took too long
)

// Begin says that something is begun, and returns that and what it is a part of, for end.
func (b *Busy) Begin(mark uint64) (n, before uint64) {
	b.count++
	n = b.count<<2 | mark
	return n, b.doing.Swap(n)
}

// End says that it has ended, and goes on with what was done before; false if it has expired
// meanwhile.
func (b *Busy) End(n, before uint64) bool {
	if b.doing.CompareAndSwap(n, before) {
		return true
	}
	b.doing.Store(before)
	return false
}

// Overdue looks, and marks what has lasted for a limit since it was first seen as expired. Nobody
// else's command is taken for it.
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
