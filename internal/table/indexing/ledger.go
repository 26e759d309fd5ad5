package indexing

import (
	"hash/maphash"
	"math"
	"math/bits"
	"time"
)

// ledger tells whether two large collections of keys are equal, in little memory. It adds up a
// random 128-bit hash of each key of the one, and subtracts those of the other.
//
// Keys expire one by one and without a write, so no series of snapshots sees them go together.
// Therefore each span of expiries has a total of its own, and those that have begun do not count.
type ledger struct {
	seeds  [2]maphash.Seed
	began  time.Time
	totals map[time.Duration][2]uint64 // by how long after began the span begins
}

func newLedger(now time.Time) ledger {
	return ledger{
		seeds:  [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		began:  now,
		totals: map[time.Duration][2]uint64{},
	}
}

// add counts a key a number of times. expires is that of the record to which it belongs.
func (l ledger) add(key []byte, times int64, expires time.Time) {
	span := l.spanOf(expires)
	total := l.totals[span]
	for i, seed := range l.seeds {
		total[i] += uint64(times) * (maphash.Bytes(seed, key) | 1) // no multiple of it is 0
	}
	l.totals[span] = total
}

// spanOf returns the span of an expiry. It rounds the time that is left down by up to an eighth, so
// there are fewer than 500 spans.
func (l ledger) spanOf(expires time.Time) time.Duration {
	if expires.IsZero() {
		return math.MaxInt64
	}
	left := max(expires.Sub(l.began), 0)
	dropped := max(bits.Len64(uint64(left))-4, 0)
	return (left >> dropped) << dropped
}

// differs reports whether the keys differ that have not expired by some time.
func (l ledger) differs(by time.Time) bool {
	for span, total := range l.totals {
		if total != [2]uint64{} && span > by.Sub(l.began) {
			return true
		}
	}
	return false
}
