package clock

import (
	"sync/atomic"
	"time"
)

// origin is the time from which Monotonic counts.
var origin = time.Now()

// Monotonic returns a reading of time.Now as a number. Unlike Unix time, the difference between two
// such numbers does not change when somebody sets the date.
func Monotonic(t time.Time) time.Duration { return t.Sub(origin) }

// Moment holds a reading of time.Now for concurrent use. It keeps the monotonic part, which a Unix
// time in an atomic integer would lose. The zero value holds the zero time.
type Moment struct{ at atomic.Int64 }

// Store sets the moment.
func (m *Moment) Store(t time.Time) {
	if t.IsZero() {
		m.at.Store(0)
		return
	}
	m.at.Store(int64(Monotonic(t)))
}

// Load returns the moment. Its date is what the wall clock now implies.
func (m *Moment) Load() time.Time {
	at := time.Duration(m.at.Load())
	if at == 0 {
		return time.Time{}
	}
	now := time.Now()
	return now.Add(at - Monotonic(now))
}

// Age returns how long before now the moment lies. It reads no clock.
func (m *Moment) Age(now time.Time) time.Duration {
	at := time.Duration(m.at.Load())
	if at == 0 {
		return now.Sub(time.Time{})
	}
	return Monotonic(now) - at
}

// Stopwatch measures a duration in code that otherwise goes by the cluster's time. The zero value
// has run for longer than any limit.
type Stopwatch struct{ began time.Time }

// Start returns a stopwatch that starts now.
func Start() Stopwatch { return Stopwatch{time.Now()} }

// Elapsed returns for how long the stopwatch has run.
func (s Stopwatch) Elapsed() time.Duration { return time.Since(s.began) }
