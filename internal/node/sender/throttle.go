package sender

import (
	"time"

	"github.com/hessonite/kv/cluster"
	"github.com/hessonite/kv/internal/node/config"
	"github.com/hessonite/kv/internal/node/insync"
	"github.com/hessonite/kv/internal/node/wire"
)

// chase detects a replica that receives the log but does not come closer to its end, because
// writers are as fast as its link. Such a replica would never catch up, so the primary slows
// writers down.
//
// The log is sent in laps. Each lap goes to where the log ended when the lap began.
type chase struct {
	goal  cluster.LSN
	began time.Time
	left  int64 // bytes to the log's end when the lap began
	sent  int64 // bytes in this lap
	slow  int   // slow laps in a row
}

// slowWriters slows writers down from the start if they have outrun the member's last link.
func (s *Session) slowWriters() { s.throttle(s.Term.Outran(s.Member, 0)) }

// throttle slows writers down to a positive rate until the member has caught up, unless it is sick.
func (s *Session) throttle(rate int64) {
	if rate > 0 && !s.caughtUp.Load() && s.Term.Absence(s.Member).MayThrottle() {
		s.Term.Throttle(s, rate)
		if s.caughtUp.Load() { // just now: nothing else would lift the limit
			s.Term.Unthrottle(s)
		}
	}
}

// fellBehind records the speed of a link that writers have outrun.
func (s *Session) fellBehind(sent int64, took time.Duration) {
	if !s.caughtUp.Load() && sent > 0 && took > 0 {
		s.Term.Outran(s.Member, max(int64(float64(sent)/took.Seconds()/2), 1))
	}
}

// slowLaps is the number of slow laps in a row after which writers are slowed down. Fewer may come
// from a burst of writes, which passes. A lap is slow if it took longer than wire.LapTime and did
// not reduce the distance to the log's end by a quarter.
const slowLaps = 3

// advance records that sent more bytes went out, up to the LSN at, and that left bytes remain up to
// end. It returns the rate, in bytes a second, to which writers must be slowed down, or 0 if they
// need not be. The rate is half of what the link carried in the last lap.
func (c *chase) advance(sent int64, at, end cluster.LSN, left int64, now time.Time) int64 {
	c.sent += sent
	if at < c.goal {
		return 0
	}
	took := now.Sub(c.began)
	if c.goal > 0 && took > wire.LapTime && left > c.left/4*3 {
		c.slow++
	} else {
		c.slow = 0
	}
	rate := int64(0)
	if c.slow >= slowLaps {
		rate = max(int64(float64(c.sent)/took.Seconds()/2), 1)
	}
	*c = chase{goal: end, began: now, left: left, slow: c.slow}
	return rate
}

// throttleForRound slows writers down if a sync needs too many rounds. rate is how many bytes a
// second the last round has sent.
func (snd *Sender) throttleForRound(s *Session, round uint64, rate int64) {
	if !s.Term.Absence(s.Member).MayThrottle() {
		return
	}
	// In a cache each write brings a deletion too. The primary cannot keep many of those, and the
	// replica has no space for many long rounds.
	if snd.cfg.Evicts() {
		s.Term.LimitWriters(s, max(rate, insync.MinWriteRate)/(2*config.NeededShare))
	} else if round > 3 {
		s.Term.Throttle(s, rate/2)
	}
}
