package health

import (
	"sync"
	"time"

	"github.com/hessonite/kv/cluster"
)

// Pace is what a Meter has measured since it was last read.
type Pace struct {
	// Lag is how long a record takes, from when it is sent to a member until the member has it. It
	// is the last known value if no record was under way.
	Lag time.Duration
	// Busy is for how long any record was under way.
	Busy time.Duration
	// Queued is how much of Lag a record waits while the member takes earlier ones: all of it but
	// the longest time between two of its acknowledgements.
	Queued time.Duration
}

// Meter measures the pace of one member. It follows one record at a time, so its cost does not grow
// with their number. The zero value is ready, and the methods are safe for concurrent use.
type Meter struct {
	mu               sync.Mutex    // no other lock is taken while it is held
	followed, newest record        // followed is zero if no record is under way
	counted          time.Time     // up to when the followed record counts in busy
	busy             time.Duration // since the last Read
	sum              time.Duration // of the lags since then
	arrived          int           // records in sum
	lag, pause       time.Duration // as last read
	advanced         record        // the last acknowledgement; its time skips idle times
	longest          time.Duration // between two acknowledgements, since the last Read
}

type record struct {
	lsn cluster.LSN
	at  time.Time
}

// Sent notes that the log up to lsn is on its way to the member.
func (m *Meter) Sent(lsn cluster.LSN, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.newest = (record{lsn, now})
	if m.followed.lsn == 0 {
		m.followed = m.newest
		m.counted = now
		m.advanced.at = now
	}
}

// Arrived notes that the member has the log up to lsn.
func (m *Meter) Arrived(lsn cluster.LSN, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.followed.lsn == 0 {
		return
	}
	if lsn != m.advanced.lsn { // a store that was replaced may go on at a lower one
		m.longest, m.advanced = max(m.longest, now.Sub(m.advanced.at)), record{lsn, now}
	}
	if lsn < m.followed.lsn {
		return
	}
	m.count(now)
	m.sum, m.arrived = m.sum+now.Sub(m.followed.at), m.arrived+1
	m.followed = m.newest
	if m.newest.lsn <= lsn {
		m.followed = record{}
	}
}

func (m *Meter) count(now time.Time) {
	if now.After(m.counted) {
		m.busy, m.counted = m.busy+now.Sub(m.counted), now
	}
}

// Read returns the pace since the last call.
func (m *Meter) Read(now time.Time) Pace {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.arrived > 0 {
		m.lag = m.sum / time.Duration(m.arrived)
	}
	if m.arrived > 0 || m.longest > 0 {
		m.pause = m.longest
	}
	if m.followed.lsn != 0 {
		m.count(now)
		m.lag = max(m.lag, now.Sub(m.followed.at))
		m.pause = max(m.pause, now.Sub(m.advanced.at))
	}
	p := Pace{Lag: m.lag, Busy: m.busy, Queued: max(0, m.lag-m.pause)}
	m.busy = 0
	m.sum = 0
	m.arrived = 0
	m.longest = 0
	return p
}
