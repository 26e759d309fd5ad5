package sender

import (
	"sync/atomic"
	"time"

	"github.com/hessonite/kv/cluster"
)

// A sidelined replica that takes the log more slowly than it grows falls ever farther behind. If
// another member were lost, writers would have to wait until it has all of that backlog. This file
// estimates that time, so that the report can warn of it. Writers are not slowed down to shorten
// it: they would then pay for a sick host all the time.

// backlogLap is how long a replica's rate is measured at least.
const backlogLap = time.Second

// progress says how far the log and the replica have come at one moment.
type progress struct {
	at         time.Time
	end, acked cluster.LSN
}

// backlog measures a sidelined replica in laps.
type backlog struct {
	from   progress     // where the lap began, or zero
	recall atomic.Int64 // see Session.RecallTime
}

// MeasureBacklog updates RecallTime. One goroutine calls it several times a second.
func (s *Session) MeasureBacklog(sidelined bool, now time.Time) {
	var p progress
	if sidelined && s.CaughtUp() {
		p = progress{at: now, acked: s.Acked()}
		_, p.end = s.snd.ring.Bounds()
	}
	s.backlog.advance(p)
}

// RecallTime returns how long a sidelined replica would need for its backlog, or 0.
func (s *Session) RecallTime() time.Duration { return time.Duration(s.backlog.recall.Load()) }

// advance ends a lap once the replica has made progress in it. p is zero unless it is sidelined.
func (b *backlog) advance(p progress) {
	switch took := p.at.Sub(b.from.at); {
	case p.acked >= p.end || b.from.at.IsZero(): // no lap includes a time in which it is idle
		b.from = p
		b.recall.Store(0)
	case took >= backlogLap && p.acked > b.from.acked:
		laps := float64(p.end-p.acked) / float64(p.acked-b.from.acked)
		b.from = p
		b.recall.Store(int64(laps * float64(took)))
	}
}
