package checkpoint

import (
	"math"
	"sync"
	"time"
)

// Progress counts how far a sync has come. It covers all attempts and rounds of one sync: what an
// earlier attempt brought, and the next one builds upon, stays counted. The percentage never goes
// back.
//
// All methods are safe for concurrent use, and cheap enough to be called for each block. The caller
// passes the time. The zero value is ready to use, and means that no sync has run yet.
type Progress struct {
	mu    sync.Mutex
	s     Stats
	top   float64 // highest percentage that was shown
	rate  meter
	trend trend
}

// Stats is a snapshot of a Progress. It describes the present sync or, if none runs, the last one.
// Totals that are not known are -1.
type Stats struct {
	Attempt      uint64 // number of the present or last attempt
	Kind         string // "log", "delta" or "full": what the sync needs; "" if not known
	Phase        string // what the sync is doing
	TotalBytes   int64  // read and left; an estimate until the size of the phase is known
	ReadBytes    int64  // by all attempts that this sync builds upon
	LeftBytes    int64  // 0 when Done
	TotalEntries int64  // as TotalBytes
	ReadEntries  int64  // as ReadBytes
	LeftEntries  int64  // as LeftBytes
	// Percent is the part of the bytes that was read, from 0 to 100. It never goes back within a
	// sync. It is 100 only when Done, so round it down.
	Percent        float64
	BytesPerSecond float64       // over the last seconds
	ETA            time.Duration // at the last minute's rate; -1 if nothing arrives or runs
	Started        time.Time     // when its first attempt began; zero: there was no sync
	LastIO         time.Time     // when something last arrived
	Running        bool          // an attempt is running
	Done           bool          // the sync has succeeded
	Err            error         // of the last attempt that failed; nil once Done
}

// Begin starts an attempt. The attempt continues the sync of the attempt before. It starts a new
// sync if that one is done, or if fresh says that nothing is left of it to build upon.
func (p *Progress) Begin(attempt uint64, fresh bool, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if fresh || p.s.Started.IsZero() || p.s.Done {
		last := p.s.Err
		p.s = Stats{Started: now, TotalBytes: -1, TotalEntries: -1, Err: last}
		p.top, p.rate, p.trend = 0, meter{}, trend{}
	}
	p.trend.skip(now)
	p.s.Attempt = attempt
	p.s.Running = true
	p.s.LastIO = now
}

// Phase sets what the sync is doing now.
func (p *Progress) Phase(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.s.Phase = name
}

// Kind sets what the sync needs: "log", "delta" or "full".
func (p *Progress) Kind(name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.s.Kind = name
}

// Held counts what is there already and need not arrive, such as what was staged before a restart.
// It does not affect the rate.
func (p *Progress) Held(bytes, entries int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count(bytes, entries)
}

// Expect sets how many bytes and entries are still to come, as far as that is known. Each call
// replaces what was expected before. A negative number makes the total unknown.
func (p *Progress) Expect(bytes, entries int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.s.TotalBytes, p.s.TotalEntries = -1, -1
	if bytes >= 0 {
		p.s.TotalBytes = plus(p.s.ReadBytes, bytes)
	}
	if entries >= 0 {
		p.s.TotalEntries = plus(p.s.ReadEntries, entries)
	}
}

// Correct adds to what is expected the difference between the actual numbers and the estimate.
func (p *Progress) Correct(bytes, entries int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.s.TotalBytes >= 0 {
		p.s.TotalBytes = max(plus(p.s.TotalBytes, bytes), p.s.ReadBytes)
	}
	if p.s.TotalEntries >= 0 {
		p.s.TotalEntries = max(plus(p.s.TotalEntries, entries), p.s.ReadEntries)
	}
}

// Add counts what has arrived.
func (p *Progress) Add(bytes, entries int64, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count(bytes, entries)
	p.touch(now)
	p.rate.add(max(bytes, 0), now)
	p.trend.add(max(bytes, 0), now)
}

// Touch notes that something has arrived, such as a heartbeat.
func (p *Progress) Touch(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.touch(now)
}

// Done ends the sync with success, at 100 per cent.
func (p *Progress) Done(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.touch(now)
	p.s.Running = false
	p.s.Done = true
	p.s.Err = nil
	p.s.TotalBytes, p.s.TotalEntries = p.s.ReadBytes, p.s.ReadEntries
}

// Fail ends the attempt. What it brought stays counted for the next one.
func (p *Progress) Fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.s.Running, p.s.Err = false, err
}

// almost is the highest percentage of a sync that is not done.
const almost = 99.99

// Snapshot returns the progress at the given moment.
func (p *Progress) Snapshot(now time.Time) Stats {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.s
	s.LeftBytes = -1
	s.LeftEntries = -1
	s.ETA = -1
	if s.Started.IsZero() {
		s.TotalBytes, s.TotalEntries = -1, -1
		return s
	}
	s.BytesPerSecond = p.rate.perSecond(now)
	if s.TotalBytes >= 0 {
		s.LeftBytes = s.TotalBytes - s.ReadBytes
	}
	if s.TotalEntries >= 0 {
		s.LeftEntries = s.TotalEntries - s.ReadEntries
	}
	if s.Done {
		s.Percent, s.ETA = 100, 0
		return s
	}
	if s.TotalBytes > 0 {
		p.top = max(p.top, min(almost, 100*float64(s.ReadBytes)/float64(s.TotalBytes)))
	}
	if s.Running && s.LeftBytes >= 0 && s.BytesPerSecond > 0 {
		s.ETA = eta(s.LeftBytes, p.trend.perSecond(now))
	}
	s.Percent = p.top
	return s
}

// count adds to what was read. If an estimate turns out too low, it grows too, so that what is left
// is never negative.
func (p *Progress) count(bytes, entries int64) {
	p.s.ReadBytes = plus(p.s.ReadBytes, max(bytes, 0))
	p.s.ReadEntries = plus(p.s.ReadEntries, max(entries, 0))
	if p.s.TotalBytes >= 0 {
		p.s.TotalBytes = max(p.s.TotalBytes, p.s.ReadBytes)
	}
	if p.s.TotalEntries >= 0 {
		p.s.TotalEntries = max(p.s.TotalEntries, p.s.ReadEntries)
	}
}

// plus adds n to a count that is not negative. It stops at the largest number, because n comes from
// a peer.
func plus(count, n int64) int64 {
	if n > math.MaxInt64-count {
		return math.MaxInt64
	}
	return count + n
}

func (p *Progress) touch(now time.Time) {
	if now.After(p.s.LastIO) {
		p.s.LastIO = now
	}
}

// maxETA is the longest ETA, for a sync that hardly moves.
const maxETA = 1000 * time.Hour

func eta(left int64, perSecond float64) time.Duration {
	seconds := float64(left) / perSecond
	if seconds >= maxETA.Seconds() {
		return maxETA
	}
	return time.Duration(seconds * float64(time.Second))
}
