package sender

import (
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
)

// A sidelined replica that takes the log more slowly than it grows falls ever farther behind. If
// another member were lost, writers would have to wait until it has all of that backlog. So the
// primary slows writers down to keep the backlog at about LagTimeout. It does not for a replica
// that takes less than 1/maxSlowdown of what they write: that would be an outage by itself.
const maxSlowdown = 4

// backlogLap is how long rates are measured at least.
const backlogLap = time.Second

// limitLasts is how long a limit lasts at most. It hides how much writers would write by now, so
// one lap then measures that again.
const limitLasts = time.Minute

// progress says how far the log, its sending and the replica have come at one moment.
type progress struct {
	at               time.Time
	end, sent, acked cluster.LSN
	bytes            int64 // sent on this link
}

// backlog measures a sidelined replica in laps.
type backlog struct {
	from   progress     // where the lap began, or zero
	wanted float64      // bytes a second that were written before the limit; 0 without one
	since  time.Time    // when the limit began
	recall atomic.Int64 // see Session.RecallTime
}

// BoundBacklog adjusts the limit on writers. One goroutine calls it several times a second, also
// while the replica hangs, so that no limit outlasts its use.
func (s *Session) BoundBacklog(sidelined bool, now time.Time) {
	if !s.CaughtUp() {
		return // see chase
	}
	var p progress
	if sidelined {
		p = progress{at: now, acked: s.Acked(), sent: s.Sent(), bytes: s.bytes.Load()}
		_, p.end = s.snd.ring.Bounds()
	}
	switch rate, changes := s.backlog.advance(p, s.snd.cfg.LagTimeout); {
	case changes && rate > 0:
		s.Term.LimitWriters(s, rate)
		if s.ctx.Err() != nil { // the link has just ended: nothing else would lift the limit
			s.Term.Unthrottle(s)
		}
	case changes:
		s.Term.Unthrottle(s)
	}
}

// RecallTime returns how long a sidelined replica would need for its backlog, or 0.
func (s *Session) RecallTime() time.Duration { return time.Duration(s.backlog.recall.Load()) }

// advance returns the rate, in bytes a second, to which writers must be limited, or 0 for none. p
// is zero unless the replica is sidelined.
func (b *backlog) advance(p progress, bound time.Duration) (rate int64, changes bool) {
	from, limited := b.from, b.wanted > 0
	took, moved := p.at.Sub(from.at), p.acked > from.acked && p.sent > from.sent
	// A lap does not include a time in which the replica has everything, and is merely idle.
	measures := p.acked < p.end && !from.at.IsZero()
	if measures && (took < backlogLap || !moved && took < 2*bound) {
		return 0, false
	}
	if b.from = p; !measures || !moved {
		b.wanted = 0
		b.recall.Store(0)
		return 0, limited
	}
	size := float64(p.bytes-from.bytes) / float64(p.sent-from.sent) // of a record
	carried := size * float64(p.acked-from.acked) / took.Seconds()
	behind := size * float64(p.end-p.acked)
	wanted := max(b.wanted, size*float64(p.end-from.end)/took.Seconds())
	recall := behind / max(carried, 1)
	b.recall.Store(int64(recall * float64(time.Second)))
	share := bound.Seconds() / max(recall, 1e-3)
	if !limited {
		b.since = p.at
	}
	// A few records that take long are a slow disk or a long link, and fewer would take as long.
	if share > 2 || !limited && (share > 1 || behind < FrameBytes) || carried < wanted/maxSlowdown ||
		p.at.Sub(b.since) >= limitLasts {
		b.wanted = 0
		return 0, limited
	}
	b.wanted = wanted
	return int64(carried*max(share, 0.5)) + 1, true
}
